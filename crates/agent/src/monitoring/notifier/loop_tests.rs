//! Alerts that this cluster sends to an Alertmanager which is one of its own agents.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::node::{Addresses, NodeIdentity, ReadinessPart, Task};
use holdfast_api::{CallerToken, CallsConfig, CallsDeps, NodeFacts, serve_calls};
use holdfast_failover::answers::Answers;
use holdfast_failover::recovery_time::GroupTimes;
use holdfast_notify::{Alertmanager, Courier, Delivery, Secret};
use holdfast_ops::alert::{Alert, AlertKey, Labels, Severity};
use holdfast_state::{Actor, Command, State, View};
use holdfast_types::seam::Clock as _;
use holdfast_types::{AgentId, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::net::TcpListener;

use super::alertmanager::repeated;
use crate::context::clock::SystemClock;
use crate::testing::led_group;

/// An agent of the cluster `prod`.
struct Prod;

impl NodeFacts for Prod {
    fn identity(&self) -> NodeIdentity {
        NodeIdentity {
            cluster: "prod".to_owned(),
            id: AgentId(1),
            name: "alone".to_owned(),
            region: "here".to_owned(),
            version: String::new(),
            addresses: Addresses::default(),
            started_at: Timestamp(0),
            anchors: 0,
        }
    }

    fn tasks(&self) -> Vec<Task> {
        Vec::new()
    }

    fn readiness(&self) -> Vec<ReadinessPart> {
        Vec::new()
    }

    fn certificate_expires(&self) -> Option<Timestamp> {
        None
    }

    fn certificate_problem(&self) -> Option<String> {
        None
    }

    fn disk_problem(&self) -> Option<String> {
        None
    }

    fn anchor_problem(&self) -> Option<String> {
        None
    }

    fn group_times(&self) -> GroupTimes {
        let none = Duration::ZERO;
        GroupTimes { election: none, round_trip: none, publish: none, doubt: none }
    }

    fn silent_after(&self) -> Duration {
        Duration::ZERO
    }

    fn served(&self) -> Result<Arc<Answers>, String> {
        Ok(Arc::default())
    }
}

#[tokio::test]
async fn a_cluster_refuses_the_alerts_that_it_sent_and_takes_those_of_others() {
    let group = led_group().await;
    let rules = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
    let raised = group.propose(None, Actor::system(), rules).await.expect("decided");
    raised.result.expect("possible");
    let deps = CallsDeps {
        agreement: Arc::new(group.clone()),
        facts: Arc::new(Prod),
        clock: Arc::new(SystemClock),
        guests: holdfast_api::RegionRouter::default(),
    };
    // The digest is that of `printf secret | sha256sum`.
    let digest = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b".to_owned();
    let callers = vec![CallerToken { name: "holdfast".to_owned(), digest }];
    let config = CallsConfig { callers, ..CallsConfig::default() };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    tokio::spawn(serve_calls(listener, config, deps, std::future::pending()));

    let to = Alertmanager {
        urls: vec![Secret::new(url)],
        authorization: Some(Secret::new("Bearer secret")),
        ca_pem: None,
    };
    let at = SystemClock.now();
    let labels = Labels::new([("alertname", "ServiceDown"), ("service", "shop")]).expect("valid");
    let alert = Alert::new(Severity::Error, labels, (at, 1));
    let key = AlertKey::new("ServiceDown", "shop");
    let courier = Courier::new(|_| Ok(()));
    let send = async |cluster: &str| {
        let sent = repeated(&View::default(), &key, &alert, (cluster, None));
        courier.repeat(&[sent], &to, at).await
    };
    let own = send("prod").await;
    assert!(matches!(&own, Delivery::Refused(why) if why.contains("this cluster")), "{own:?}");
    // The cluster may have alerts of its own as well.
    let taken = |view: &View| view.alerts.values().filter(|one| one.outside.is_some()).count();
    assert_eq!(taken(&group.view().current()), 0);
    assert_eq!(send("other").await, Delivery::Done(None));
    let mut views = group.view();
    let has_it = views.wait_for(|view| taken(view) == 1).await;
    drop(has_it.expect("the group goes on"));
}
