//! `ReportAlerts`: records alerts from outside, which begin, go on or end by it.
//!
//! They take the same routes as the alerts that follow from the state.

use holdfast_ops::alert::OutsideAlert;

use crate::log::command::{Rejection, Reply};
use crate::monitoring::monitor::Monitor;
use crate::pipeline::ApplyContext;

impl Monitor<'_> {
    pub(crate) fn report_alerts(
        &mut self,
        work: &mut ApplyContext<'_>,
        alerts: &[OutsideAlert],
    ) -> Result<Reply, Rejection> {
        let most = OutsideAlert::MOST_AT_ONCE;
        if alerts.len() > most {
            let what = "alerts of one report".into();
            return Err(Rejection::LimitReached { what, limit: most as u64 });
        }
        alerts.iter().try_for_each(OutsideAlert::validate).map_err(Rejection::InvalidSpec)?;
        for alert in alerts {
            self.take_outside(work, alert.clone());
        }
        Ok(Reply::Done)
    }
}
