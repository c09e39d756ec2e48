//! Resolvers on loopback that answer, fail, refuse or fall silent.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA};
use hickory_proto::rr::{RData, Record};
use holdfast_failover::observation::Target;
use holdfast_failover::sample::{AbstentionKind, Finding};
use holdfast_testkit::TestClock;
use holdfast_types::spec::{Address, Check, CheckFamily, CheckKind, Endpoint, TcpCheck};
use holdfast_types::{CheckName, EndpointName, ServiceId, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::net::{TcpListener, UdpSocket};

use super::*;
use crate::policy::AddressPolicy;
use crate::prober::{NetProber, ProbeSpec, Prober as _};

/// What a resolver does with a question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Does {
    /// It answers with these last bytes of 192.0.2.0/24 and of 2001:db8::/64; 0 is no address.
    Tell(u8, u8),
    /// It answers for IPv4, and says nothing for IPv6.
    TellHalf(u8),
    /// It answers for IPv4, and with SERVFAIL for IPv6.
    FailAaaa(u8),
    Say(ResponseCode),
    /// As one that knows nothing of EDNS.
    TellWithoutEdns(u8),
    Refer,
    /// It answers after longer than most attempts last.
    TellLate(u8),
    Nothing,
}

/// How long a late resolver takes for its first answer.
const LATE: Duration = Duration::from_secs(2);

struct Resolver {
    at: SocketAddr,
    does: Arc<Mutex<Does>>,
    asked: Arc<AtomicUsize>,
}

impl Resolver {
    async fn new(does: Does) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
        let at = socket.local_addr().expect("bound");
        let (does, asked) = (Arc::new(Mutex::new(does)), Arc::new(AtomicUsize::new(0)));
        let (script, count) = (does.clone(), asked.clone());
        let begun = Instant::now();
        tokio::spawn(async move {
            let mut buffer = [0; 512];
            while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
                count.fetch_add(1, Ordering::Relaxed);
                let question = Message::from_vec(&buffer[..length]).expect("a question");
                let does = *script.lock();
                if matches!(does, Does::TellLate(_)) && begun.elapsed() < LATE {
                    tokio::time::sleep_until(begun + LATE).await;
                }
                if let Some(answer) = answer(does, &question) {
                    let bytes = answer.to_vec().expect("it encodes");
                    socket.send_to(&bytes, from).await.expect("sent");
                }
            }
        });
        Self { at, does, asked }
    }

    fn now(&self, does: Does) {
        *self.does.lock() = does;
    }

    fn asked(&self) -> usize {
        self.asked.swap(0, Ordering::Relaxed)
    }
}

fn answer(does: Does, question: &Message) -> Option<Message> {
    let query = question.queries.first()?;
    let v6 = query.query_type() == RecordType::AAAA;
    let mut answer = Message::response(question.metadata.id, question.metadata.op_code);
    answer.add_query(query.clone());
    answer.metadata.recursion_available = does != Does::Refer;
    let (last, code) = match does {
        Does::Tell(v4, _) | Does::FailAaaa(v4) if !v6 => (v4, ResponseCode::NoError),
        Does::FailAaaa(_) => (0, ResponseCode::ServFail),
        Does::Tell(_, last) => (last, ResponseCode::NoError),
        Does::TellHalf(last) | Does::TellLate(last) if !v6 => (last, ResponseCode::NoError),
        Does::TellWithoutEdns(_) if question.edns.is_some() => (0, ResponseCode::FormErr),
        Does::TellWithoutEdns(last) => (if v6 { 0 } else { last }, ResponseCode::NoError),
        Does::Say(code) => (0, code),
        Does::Refer | Does::TellLate(_) => (0, ResponseCode::NoError),
        Does::TellHalf(_) | Does::Nothing => return None,
    };
    answer.metadata.response_code = code;
    if last > 0 {
        let data = if v6 {
            RData::AAAA(AAAA::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, last.into()))
        } else {
            RData::A(A::new(192, 0, 2, last))
        };
        answer.add_answer(Record::from_rdata(query.name().clone(), 1, data));
    }
    Some(answer)
}

fn name(text: &str) -> DnsName {
    DnsName::new(text).expect("a name")
}

fn asking(servers: &[&Resolver]) -> Arc<Names> {
    let servers = servers.iter().map(|server| server.at).collect();
    let sources = Sources { servers, ..Sources::default() };
    Arc::new(Names::reading(Origin::Given(Arc::new(sources))))
}

/// Long enough for a loaded machine.
const AMPLE: Duration = Duration::from_secs(20);

async fn found(names: &Arc<Names>, limit: Duration) -> Result<String, Missing> {
    let found = names.addresses(&name("web.test"), limit).await?;
    Ok(found.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

fn is_unclear<T>(found: &Result<T, Missing>) -> bool {
    matches!(found, Err(Missing::Unclear(why)) if !why.is_empty())
}

#[tokio::test]
async fn only_a_resolver_that_answers_can_say_that_a_name_has_no_address() {
    for (does, want) in [
        (Does::Tell(1, 2), Some(Ok("2001:db8::2 192.0.2.1"))),
        (Does::Tell(1, 0), Some(Ok("192.0.2.1"))),
        (Does::TellWithoutEdns(1), Some(Ok("192.0.2.1"))),
        (Does::TellLate(1), Some(Ok("192.0.2.1"))),
        (Does::Tell(0, 0), Some(Err(Missing::Nothing))),
        (Does::Say(ResponseCode::NXDomain), Some(Err(Missing::Nothing))),
        (Does::Say(ResponseCode::ServFail), None),
        (Does::Say(ResponseCode::Refused), None),
        (Does::Refer, None),
        (Does::Nothing, None),
    ] {
        let resolver = Resolver::new(does).await;
        let found = found(&asking(&[&resolver]), AMPLE).await;
        match want {
            Some(want) => assert_eq!(found, want.map(str::to_owned), "{does:?}"),
            None => assert!(is_unclear(&found), "{does:?}: {found:?}"),
        }
    }
    let nobody = Resolver::new(Does::Nothing).await;
    let port = std::net::UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.local_addr());
    let gone = Resolver { at: port.expect("a port that is free again"), ..nobody };
    assert!(is_unclear(&found(&asking(&[&gone]), AMPLE).await), "nobody listens");
}

#[tokio::test]
async fn another_resolver_answers_for_one_that_does_not() {
    let well = Resolver::new(Does::Tell(1, 0)).await;
    for does in [Does::Nothing, Does::Say(ResponseCode::ServFail), Does::Refer] {
        let ill = Resolver::new(does).await;
        let found = found(&asking(&[&ill, &well]), AMPLE).await;
        assert_eq!(found.as_deref(), Ok("192.0.2.1"), "{does:?}");
    }
}

#[tokio::test]
async fn the_last_addresses_go_on_while_nobody_says_otherwise() {
    let resolver = Resolver::new(Does::Tell(1, 0)).await;
    let names = asking(&[&resolver]);
    assert_eq!(found(&names, AMPLE).await.as_deref(), Ok("192.0.2.1"));
    for does in [Does::Nothing, Does::Say(ResponseCode::ServFail)] {
        resolver.now(does);
        // The TTL has passed, so the resolver is asked again.
        wait_for(async || {
            let found = found(&names, AMPLE).await;
            assert_eq!(found.as_deref(), Ok("192.0.2.1"), "{does:?}");
            resolver.asked() > 0
        })
        .await;
    }
    resolver.now(Does::Tell(7, 0));
    wait_for(async || found(&names, AMPLE).await.as_deref() == Ok("192.0.2.7")).await;
}

/// A resolver may have lost a zone for a moment, and a name may be gone for good.
#[test]
fn the_last_addresses_go_on_for_a_while_after_a_name_is_gone() {
    let begun = Instant::now();
    let mut known = CachedName::new(begun);
    let address = IpAddr::from([192, 0, 2, 1]);
    let found = || ResolverAnswer::Addresses(vec![address], SHORTEST_FRESH);
    let some = || [ResolverAnswer::Nothing, found()];
    let none = || [ResolverAnswer::Nothing, ResolverAnswer::Nothing];
    let mut ends = |answers, after| {
        known.end(answers, begun + after);
        known.outcome(begun + after)
    };
    let second = Duration::from_secs(1);
    assert_eq!(ends(none(), Duration::ZERO), Err(Missing::Nothing), "it never had any");
    assert_eq!(ends(some(), second), Ok(vec![address]));
    assert_eq!(ends(none(), 2 * second), Ok(vec![address]));
    assert_eq!(ends(none(), GONE), Ok(vec![address]));
    assert_eq!(ends(some(), GONE + second), Ok(vec![address]), "it is back");
    assert_eq!(ends(none(), GONE + 3 * second), Ok(vec![address]), "and gone anew");
    assert_eq!(ends(none(), 2 * GONE + 3 * second), Err(Missing::Nothing));
}

#[tokio::test]
async fn the_last_addresses_go_on_after_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("names");
    let clock = Arc::new(TestClock::fixed(Timestamp(1_800_000_000_000)));
    let (first, second) =
        (Resolver::new(Does::Tell(1, 2)).await, Resolver::new(Does::Nothing).await);
    let run = |resolver: &Resolver| {
        let names = Arc::into_inner(asking(&[resolver])).expect("nobody else has it");
        Arc::new(names.keeping(Kept::new(path.clone(), clock.clone())))
    };
    let both = Ok("2001:db8::2 192.0.2.1");
    assert_eq!(found(&run(&first), AMPLE).await.as_deref(), both);
    wait_for(async || path.exists()).await;

    let restarted = run(&second);
    assert_eq!(found(&restarted, AMPLE).await.as_deref(), both, "the resolver is dead");
    assert!(second.asked() > 0, "it was asked all the same");
    clock.advance(LAST_KNOWN + Duration::from_secs(1));
    assert!(is_unclear(&found(&run(&second), Duration::from_millis(50)).await), "too old");
    std::fs::write(&path, "1800604801 web.test 192.0.2.9\n\u{feff}x web.test\n9 9 9\n")
        .expect("written");
    assert_eq!(found(&run(&second), AMPLE).await.as_deref(), Ok("192.0.2.9"));
}

/// What a TCP check says of the endpoint `web.test` with this port.
async fn probed(names: Arc<Names>, port: u16, needs_ipv4: bool) -> Finding {
    let (check, endpoint) =
        (CheckName::new("c").expect("valid"), EndpointName::new("e").expect("valid"));
    let policy = AddressPolicy { allow_loopback: true, ..AddressPolicy::default() };
    let mut prober = NetProber::new(policy, Arc::new(TestClock::fixed(Timestamp(1))));
    prober.names = names;
    let timeout = Duration::from_millis(500);
    let sample = prober.probe(Arc::new(ProbeSpec {
        target: Target {
            service: ServiceId::new("shop").expect("valid"),
            endpoint: endpoint.clone(),
            check: check.clone(),
        },
        service: name("shop.test"),
        needs_ipv4,
        endpoint: Endpoint {
            name: endpoint,
            address: Address::Name(name("web.test")),
            port,
            weight: 1,
            probe: None,
        },
        check: Check {
            interval: 2 * timeout,
            timeout,
            rise: 2,
            fall: 3,
            confirm: timeout,
            ..Check::new(check, CheckKind::Tcp(TcpCheck::default()))
        }
        .into(),
        timeout,
    }));
    sample.await.finding
}

#[tokio::test]
async fn an_endpoint_does_not_fail_because_of_the_resolver() {
    for does in [
        Does::Nothing,
        Does::TellLate(1),
        Does::Say(ResponseCode::ServFail),
        Does::Say(ResponseCode::Refused),
    ] {
        let resolver = Resolver::new(does).await;
        let said = probed(asking(&[&resolver]), 1, false).await;
        let kind = match &said {
            Finding::Abstain(why) => Some(why.kind),
            Finding::Pass | Finding::Fail(_) => None,
        };
        assert_eq!(kind, Some(AbstentionKind::Unresolved), "{does:?}: {said:?}");
    }
}

#[tokio::test]
async fn an_endpoint_is_up_though_only_one_of_its_addresses_answers() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let addresses: Vec<IpAddr> =
        ["2001:db8::1", "127.0.0.1"].map(|ip| ip.parse().expect("an address")).into();
    let hosts = BTreeMap::from([("web.test".to_owned(), addresses)]);
    let sources = Sources { hosts, ..Sources::default() };
    let names = Arc::new(Names::reading(Origin::Given(Arc::new(sources))));
    assert_eq!(probed(names, port, false).await, Finding::Pass);
}

#[tokio::test]
async fn one_family_does_not_wait_for_the_other() {
    let resolver = Resolver::new(Does::TellHalf(1)).await;
    let names = asking(&[&resolver]);
    let begun = Instant::now();
    assert_eq!(found(&names, AMPLE).await.as_deref(), Ok("192.0.2.1"));
    assert!(names.known.lock()[&name("web.test")].read(|known| known.asking.is_some()));
    assert!(begun.elapsed() < AMPLE / 2, "{:?}", begun.elapsed());
}

#[tokio::test]
async fn a_name_is_asked_for_once_however_many_need_it() {
    let resolver = Resolver::new(Does::Tell(1, 0)).await;
    let names = asking(&[&resolver]);
    let all = futures_util::future::join_all((0..100).map(|_| found(&names, AMPLE))).await;
    assert!(all.iter().all(|found| found.as_deref() == Ok("192.0.2.1")));
    assert_eq!(resolver.asked(), 2, "for each family");
}

#[tokio::test]
async fn a_name_without_a_dot_is_searched_for() {
    let resolver = Resolver::new(Does::Tell(1, 0)).await;
    let search = vec!["inner.test".to_owned()];
    let sources = Sources { servers: vec![resolver.at], search, ..Sources::default() };
    let names = Arc::new(Names::reading(Origin::Given(Arc::new(sources))));
    assert_eq!(names.addresses(&name("web"), AMPLE).await, Ok(vec![[192, 0, 2, 1].into()]));
}

#[test]
fn families_take_turns_behind_the_address_that_served_last() {
    let ips = |text: &str| -> Vec<IpAddr> {
        text.split(' ').map(|ip| ip.parse().expect("an address")).collect()
    };
    let all = ips("192.0.2.1 192.0.2.2 192.0.2.3 ::1 ::2");
    assert_eq!(in_order(&all, None), ips("::1 192.0.2.1 ::2 192.0.2.2 192.0.2.3"));
    let served = Some([192, 0, 2, 2].into());
    assert_eq!(in_order(&all, served), ips("192.0.2.2 ::1 192.0.2.1 ::2 192.0.2.3"));
}

async fn wait_for(condition: impl AsyncFn() -> bool) {
    let look = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(AMPLE, look).await.expect("it comes to that");
}

#[tokio::test]
async fn ipv6_does_not_hide_the_dead_ipv4_address_of_a_flattened_name() {
    let listener = TcpListener::bind("[::1]:0").await.expect("a port");
    let port = listener.local_addr().expect("bound").port();
    for (ips, needs_ipv4, passes) in
        [("::1 127.0.9.9", false, true), ("::1 127.0.9.9", true, false), ("::1", true, true)]
    {
        let addresses = ips.split(' ').map(|ip| ip.parse().expect("an address")).collect();
        let sources =
            Sources { hosts: [("web.test".to_owned(), addresses)].into(), ..Sources::default() };
        let names = Arc::new(Names::reading(Origin::Given(Arc::new(sources))));
        assert_eq!(probed(names, port, needs_ipv4).await == Finding::Pass, passes, "{ips}");
    }
}

#[tokio::test]
async fn a_fault_in_one_family_neither_freezes_nor_removes_the_ipv4_addresses() {
    let resolver = Resolver::new(Does::Tell(1, 2)).await;
    let names = asking(&[&resolver]);
    let current = async || format!("{:?}", names.current(&name("web.test")).await);
    wait_for(async || current().await == "[192.0.2.1, 2001:db8::2]").await;
    resolver.now(Does::FailAaaa(3));
    wait_for(async || current().await == "[192.0.2.3, 2001:db8::2]").await;
    resolver.now(Does::Tell(0, 2));
    wait_for(async || current().await == "[]").await;
    assert_eq!(found(&names, AMPLE).await.as_deref(), Ok("2001:db8::2 192.0.2.3"));
}

#[tokio::test]
async fn only_an_answer_shows_that_a_name_lacks_the_required_family() {
    for (does, family, want) in [
        (Does::Tell(1, 1), CheckFamily::Ipv6, Some(true)),
        (Does::Tell(1, 0), CheckFamily::Ipv6, Some(false)),
        (Does::FailAaaa(1), CheckFamily::Ipv6, None),
        (Does::FailAaaa(1), CheckFamily::PreferIpv6, Some(false)),
        (Does::TellHalf(1), CheckFamily::Ipv4, Some(false)),
    ] {
        let names = asking(&[&Resolver::new(does).await]);
        let found =
            names.addresses_for_family(&name("web.test"), AMPLE, FamilyChoice::new(family)).await;
        assert_eq!(is_unclear(&found), want.is_none(), "{does:?}, {family:?}");
        let has_ipv6 = found.ok().map(|found| found.iter().any(IpAddr::is_ipv6));
        assert_eq!(has_ipv6, want, "{does:?}, {family:?}");
    }
}
