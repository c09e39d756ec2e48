//! Names the group for which code runs, in its metrics and its log.
//!
//! An agent runs the same code for two groups. Work in the scope of a region's group gives each
//! series the label `group`, and each line of the log the region. Other work stays as it is.

use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use holdfast_types::GroupId;
use metrics::{
    Counter, Gauge, Histogram, Key, KeyName, Label, Metadata, Recorder, SharedString, Unit,
};

/// The label with the group's number.
const LABEL: &str = "group";

thread_local! {
    static CURRENT: RefCell<GroupScope> = const { RefCell::new(GroupScope(None)) };
}

/// The group for which work is done. The default is the global one, which adds no name.
#[derive(Debug, Clone, Default)]
pub struct GroupScope(Option<Arc<(Label, tracing::Span)>>);

impl GroupScope {
    /// The scope of a region's group.
    pub fn of_region(group: GroupId, region: &str) -> Self {
        let span = tracing::error_span!(parent: None, "group", region);
        Self(Some(Arc::new((Label::new(LABEL, group.to_string()), span))))
    }

    /// The scope of the calling code.
    pub fn current() -> Self {
        CURRENT.with_borrow(Clone::clone)
    }

    pub(crate) fn is_global(&self) -> bool {
        self.0.is_none()
    }

    /// Does work in this scope.
    pub fn within<T>(&self, work: impl FnOnce() -> T) -> T {
        let Some((label, span)) = self.0.as_deref() else { return work() };
        let _before = Before(CURRENT.replace(self.clone()));
        let _entered = span.enter();
        metrics::with_recorder(|outer| {
            metrics::with_local_recorder(&Labelling { outer, label }, work)
        })
    }

    /// Has a future run in this scope.
    pub fn around<F: Future>(&self, future: F) -> InScope<F> {
        InScope { scope: self.clone(), future: Box::pin(future) }
    }
}

/// Brings the former scope back, also after a panic.
struct Before(GroupScope);

impl Drop for Before {
    fn drop(&mut self) {
        CURRENT.set(std::mem::take(&mut self.0));
    }
}

/// A future that runs in a scope.
#[derive(Debug)]
pub struct InScope<F> {
    scope: GroupScope,
    future: Pin<Box<F>>,
}

impl<F: Future> Future for InScope<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Self { scope, future } = self.get_mut();
        scope.within(|| future.as_mut().poll(context))
    }
}

/// Adds the label to each series that lacks it.
struct Labelling<'a> {
    outer: &'a dyn Recorder,
    label: &'a Label,
}

impl Labelling<'_> {
    fn labelled(&self, key: &Key) -> Key {
        match key.labels().any(|label| label.key() == LABEL) {
            true => key.clone(),
            false => key.with_extra_labels(vec![self.label.clone()]),
        }
    }
}

impl Recorder for Labelling<'_> {
    fn describe_counter(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.outer.describe_counter(name, unit, help);
    }

    fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.outer.describe_gauge(name, unit, help);
    }

    fn describe_histogram(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.outer.describe_histogram(name, unit, help);
    }

    fn register_counter(&self, key: &Key, about: &Metadata<'_>) -> Counter {
        self.outer.register_counter(&self.labelled(key), about)
    }

    fn register_gauge(&self, key: &Key, about: &Metadata<'_>) -> Gauge {
        self.outer.register_gauge(&self.labelled(key), about)
    }

    fn register_histogram(&self, key: &Key, about: &Metadata<'_>) -> Histogram {
        self.outer.register_histogram(&self.labelled(key), about)
    }
}
