//! `AcknowledgeAlert`: records that a person takes care of an alert, or no longer does.
//!
//! An alert that ended a short while ago can be acknowledged too, because it may return.

use alloc::string::ToString;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_ops::alert::{Acknowledgement, Alert, AlertKey};

use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::monitoring::monitor::Monitor;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl Monitor<'_> {
    pub(crate) fn acknowledge_alert(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: &AlertKey,
        comment: &str,
        withdraw: bool,
    ) -> Result<Reply, Rejection> {
        if comment.len() > LONGEST_REASON {
            return Err(Rejection::InvalidOrder("the comment is longer than 500 bytes".into()));
        }
        let stored = self.data.alerts.get(key).ok_or_else(|| not_found("alert", key))?;
        if withdraw && stored.acknowledged.is_none() {
            return Ok(Reply::Done);
        }
        let comment = comment.to_string();
        let acknowledged = (!withdraw).then(|| Acknowledgement {
            by: work.entry.actor.name.clone(),
            at: self.data.at,
            comment: comment.clone(),
        });
        let withdrawn_at = if withdraw { Some(self.data.at) } else { stored.withdrawn_at };
        let alert = Alert { acknowledged, withdrawn_at, ..Alert::clone(stored) };
        self.put_alert(key, alert);
        if !withdraw {
            self.note_response(key);
        }
        let event = Event::AlertAcknowledged { key: key.clone(), comment, withdrawn: withdraw };
        work.emit(key.service().as_ref(), event);
        Ok(Reply::Done)
    }
}
