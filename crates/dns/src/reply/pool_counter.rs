//! Estimates the answers that lead to each pool, from a sample of the responses.
//!
//! Compiled answers do not know their pools. A thread of its own decodes the samples and finds the
//! pool of the first address, which is the one that most clients use. It polls its queue, so no
//! responder pays for waking it.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::Duration;
use std::{io, thread};

use hickory_proto::op::Message;
use hickory_proto::rr::{Name, RData, Record};
use holdfast_failover::answers::Answers;
use holdfast_failover::serving::ServingEndpoint;
use holdfast_types::DnsName;
use holdfast_types::id::{PoolName, ServiceId};
use holdfast_types::seam::Clock;
use holdfast_types::spec::Address;
use metrics::{Counter, counter};

use crate::base::metric;
use crate::reply::query_log::{QUEUE, Sample, Sampler};
use crate::view::publish::AnswersSource;

/// The name of the thread that counts.
pub(crate) const THREAD: &str = "dns-pool-count";
/// The number of responses that one sample stands for.
const SAMPLE_WEIGHT: u32 = 256;
/// The pause after the queue was found empty.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Starts the thread, which ends with the last clone of the sampler.
pub(crate) fn start(source: AnswersSource, clock: Arc<dyn Clock>) -> io::Result<Sampler> {
    let (queue, samples) = sync_channel(QUEUE);
    thread::Builder::new()
        .name(THREAD.to_owned())
        .spawn(move || consume_samples(&source, &samples))?;
    Ok(Sampler::new(SAMPLE_WEIGHT, queue, Counter::noop(), clock))
}

#[expect(clippy::disallowed_methods, reason = "this thread is no worker of a runtime")]
fn consume_samples(source: &AnswersSource, samples: &Receiver<Sample>) {
    loop {
        match samples.try_recv() {
            Ok(sample) => count_answer(source, &sample.reply),
            Err(TryRecvError::Empty) => thread::sleep(POLL_INTERVAL),
            Err(TryRecvError::Disconnected) => return,
        }
    }
}

fn count_answer(source: &AnswersSource, response: &[u8]) {
    let Some(view) = source.whole() else { return };
    let Ok(response) = Message::from_vec(response) else { return };
    let first = response.answers.iter().find_map(|record| find_pool(view.answers(), record));
    if let Some((service, pool)) = first {
        counter!(metric::POOL_ANSWERS, "service" => service.to_string(), "pool" => pool.to_string())
            .increment(u64::from(SAMPLE_WEIGHT));
    }
}

/// Returns the pool to which a record at a service's own name leads.
fn find_pool(answers: &Answers, record: &Record) -> Option<(ServiceId, PoolName)> {
    let data = answers.names.get(&dns_name(&record.name)?)?;
    let serving = data.serving.as_ref()?.get();
    // Pools can share an address, and a failover can happen while a sample waits.
    let mut endpoints = serving.served().chain(serving.endpoints());
    let (pool, _) = endpoints.find(|(_, endpoint)| points_to_endpoint(&record.data, endpoint))?;
    Some((data.service.clone()?, pool.name.clone()))
}

fn points_to_endpoint(data: &RData, endpoint: &ServingEndpoint) -> bool {
    match (data, &endpoint.address) {
        (RData::CNAME(target), Address::Name(host)) => dns_name(&target.0).as_ref() == Some(host),
        _ => data.ip_addr().is_some_and(|address| endpoint.ips().contains(&address)),
    }
}

fn dns_name(name: &Name) -> Option<DnsName> {
    DnsName::new(name.to_lowercase().to_ascii().trim_end_matches('.')).ok()
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::{MessageType, OpCode};
    use hickory_proto::rr::rdata::{A, CNAME};
    use holdfast_failover::answers::{NameAnswers, NameTerms, RecordSets};
    use holdfast_failover::serving::{Serving, ServingPool};
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;
    use crate::testing::name;
    use crate::view::publish::channel;

    fn pool(name: &str, address: Address) -> ServingPool {
        let endpoint = ServingEndpoint {
            name: name.parse().expect("a name"),
            address,
            resolved: Vec::new(),
            port: 80,
            weight: 1,
        };
        ServingPool { name: name.parse().expect("a name"), region: None, endpoints: vec![endpoint] }
    }

    fn response(owner: &str, data: RData) -> Vec<u8> {
        let mut message = Message::new(1, MessageType::Response, OpCode::Query);
        message.add_answer(Record::from_rdata(Name::from_ascii(owner).expect("a name"), 5, data));
        message.to_vec().expect("it encodes")
    }

    #[test]
    fn a_sample_counts_for_the_pool_of_its_address_or_host_name() {
        let pools = vec![
            pool("eu", Address::Ip([192, 0, 2, 1].into())),
            pool("us", Address::Name(name("lb.test"))),
        ];
        let terms = NameTerms {
            service: "shop".parse().ok(),
            serving: Some(Serving { pools, ..Serving::default() }.into()),
            ..NameTerms::default()
        };
        let shop = Arc::new(NameAnswers::new(terms, RecordSets::default()));
        let (publisher, source) = channel();
        let names = [(name("shop.test"), shop)].into();
        publisher.publish(Arc::new(Answers { index: 1, names, ..Answers::default() }));

        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            for owner in ["shop.test.", "ShOp.test.", "static.test."] {
                count_answer(&source, &response(owner, RData::A(A::new(192, 0, 2, 1))));
            }
            let host = CNAME(Name::from_ascii("lb.test.").expect("a name"));
            count_answer(&source, &response("shop.test.", RData::CNAME(host)));
            count_answer(&source, &[]);
        });
        let page = recorder.handle().render();
        assert!(page.contains(r#"{service="shop",pool="eu"} 512"#), "{page}");
        assert!(page.contains(r#"{service="shop",pool="us"} 256"#), "{page}");
    }
}
