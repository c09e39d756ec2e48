//! Turns a line of `commands.txt` into a command that fits the present state, or nearly does.

use std::time::Duration;

use holdfast_ops::alert::Labels;
use holdfast_ops::resource::{Resource, ResourceSpec};
use holdfast_state::regions::zone_migration::errands;
use holdfast_state::{Command, Snapshot, State};
use holdfast_types::spec::Zone;
use holdfast_types::zone::patch::ZonePatch;
use holdfast_types::zone::signing::{Ds, ZoneKey};
use serde_json::{Value, json};

use crate::properties::intent::{Declared, Given, Said, What};
use crate::properties::lower;
use crate::properties::runs::Planned;

/// Replaces one value of a command with an extreme one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mutation {
    pub(crate) place: usize,
    pub(crate) value: usize,
}

/// Returns the command for the global and the regional state. `None` if they lack what it refers to.
pub(crate) fn expand(
    line: &str,
    states: &[State; 2],
    mutation: Option<Mutation>,
) -> Option<Command> {
    let (variant, text) = line.split_once(' ').unwrap_or((line, "null"));
    let mut parts = text.split('$');
    let mut text = parts.next()?.to_owned();
    for part in parts {
        let (name, rest) = part.split_at(part.find([',', '}', ']']).unwrap_or(part.len()));
        text += &format!("{}{rest}", variable(name, states)?);
    }
    let body = spread(serde_json::from_str(&text).unwrap_or_else(|why| panic!("{line}: {why}")));
    let read = |body: Value| match variant.split_once('/') {
        Some((kind, name)) => {
            let spec = ResourceSpec::read(kind.parse().expect("a kind"), body);
            let spec = spec.map_err(|why| why.to_string())?;
            let resource = Resource { name: name.parse().expect("a name"), spec };
            Ok(Command::ApplyResource { resource, if_revision: None })
        }
        None => serde_json::from_value(json!({ variant: body })).map_err(|why| why.to_string()),
    };
    let mutated = mutation.and_then(|mutation| read(mutation.of(&body)?).ok());
    Some(mutated.unwrap_or_else(|| read(body).unwrap_or_else(|why| panic!("{line}: {why}"))))
}

/// Fills in the fields that an object lacks from its field `...`.
fn spread(mut value: Value) -> Value {
    let Some(fields) = value.as_object_mut() else { return value };
    if let Some(Value::Object(defaults)) = fields.remove("...") {
        for (name, default) in defaults {
            match fields.get_mut(&name) {
                Some(Value::Object(own)) => drop(own.insert("...".into(), default)),
                Some(_) => {}
                None => drop(fields.insert(name, default)),
            }
        }
    }
    fields.values_mut().for_each(|field| *field = spread(field.take()));
    value
}

fn variable(name: &str, [state, region]: &[State; 2]) -> Option<Value> {
    let (name, argument) = name.split_once(':').unwrap_or((name, ""));
    let data = state.snapshot();
    let seconds = || Duration::from_secs(argument.parse().expect("seconds"));
    let number = || argument.parse::<u8>().expect("a number");
    let body = |command: Command| json!(command).as_object()?.values().next().cloned();
    let lowered = |what: What| body(lower::command(&what, state, data.at));
    let sealed = || json!({ "key": vec![1; 8], "nonce": vec![0; 12], "ciphertext": vec![0; 48] });
    Some(match name {
        "secs" => json!(seconds()),
        "in" => json!(data.at + seconds()),
        "ago" => json!(data.at.before(seconds())),
        "date" => json!((data.at + seconds()).to_string()),
        "hash" => json!(vec![number(); 32]),
        "sealed" => sealed(),
        "labels" => json!(Labels::new([("alertname", argument), ("service", "service-0")]).ok()?),
        "zone" => json!(lower::zone(number(), 0)),
        "secondary" => json!(lower::secondary(number())),
        "service" => json!(lower::service(&declared(number()))),
        "endpoint" => json!(lower::endpoint(4, number())),
        "answer" => lowered(What::Run(Planned::Answer(argument.parse().ok())))?,
        "copy" => {
            let (term, removed, added) = (u64::MAX, Vec::new(), vec![(0, number())]);
            lowered(What::Copy(Given { zone: 1, term, step: 1, since: true, removed, added }))?
        }
        "report" => {
            let opinions = argument.bytes().map(|it| if it == b'u' { 2 } else { 3 }).collect();
            lowered(What::Say(Said { agent: 1, boot: 1, step: 1, extent: 1, opinions, since: 0 }))?
        }
        "errand" => body(errands(&state.clone().view(), &region.clone().view()).pop()?.1)?,
        _ => stored(name, argument, data)?,
    })
}

/// The variables that name something in the state, usually the newest of its kind.
fn stored(name: &str, argument: &str, data: &Snapshot) -> Option<Value> {
    let zone = || data.zones.get(&argument.parse().expect("a name"));
    Some(match name {
        "index" => json!(data.index),
        "call" => json!(data.calls.open.values().find(|call| call.guard.is_some())?.id),
        "term" => json!(data.term?.0),
        "version" => json!(State::LOGIC_VERSION),
        "settings" => json!(data.settings),
        "override" => json!(data.overrides.keys().last()?),
        "alert" => json!(data.alerts.keys().last()?),
        "destination" => json!(data.outbox.places.keys().next()?),
        "incident" => json!(data.incidents.keys().last()?),
        "change" => json!(data.changes.keys().last()?),
        "run" => json!(data.runs.keys().last()?),
        "drill" => json!(data.drills.runs.keys().last()?),
        "request" => json!(data.elevations.requests.keys().last()?),
        "approval" => json!(data.approvals.keys().last()?),
        "grant" => json!(data.authorizations.values().next()?.epoch),
        "epoch" => json!(data.services.values().next()?.epoch),
        "revision" => json!(data.resources.get(&argument.parse().expect("a key"))?.revision),
        "zone_revision" => json!(zone()?.revision),
        "resources" => {
            let all = data.resources.iter();
            all.map(|(key, it)| json!(Resource { name: key.name.clone(), spec: it.spec.clone() }))
                .collect()
        }
        "ds" => {
            let key: &ZoneKey = zone()?.signing.keys.last()?;
            json!(Ds::of(&zone()?.zone.name, key))
        }
        "patch" => {
            let stored = zone()?;
            let emptied = Zone { records: Vec::new(), ..Zone::clone(&stored.zone) };
            json!(ZonePatch::between((&stored.zone, stored.revision), &emptied))
        }
        _ => panic!("commands.txt uses ${name}; define it here"),
    })
}

/// A service that fails over from `e0` in `pool-0` to `e1` in `pool-1` without delay.
pub(crate) fn declared(number: u8) -> Declared {
    Declared {
        service: number,
        name: number,
        policy: 0,
        pools: vec![(10, 1, vec![0]), (20, 1, vec![1])],
        checks: 1,
        regions: 7,
        veto: 33,
        observe: false,
        manual: false,
        hold_down: Duration::ZERO,
        cooldown: Duration::ZERO,
        max_moves: 20,
        window: Duration::from_secs(60),
        all_down: 0,
        ttl: Duration::from_secs(5),
    }
}

impl Mutation {
    fn of(self, body: &Value) -> Option<Value> {
        let (mut body, pointers) = (body.clone(), pointers(body, ""));
        let value = body.pointer_mut(&pointers[self.place.checked_rem(pointers.len())?])?;
        let extremes = match value.take() {
            Value::Number(_) => json!([0, 1, u8::MAX, u16::MAX, u32::MAX, i64::MAX, u64::MAX]),
            Value::String(_) => {
                json!(["", "other", "0s", "36500d", "\0\n\"", "€".repeat(70), "€".repeat(2000)])
            }
            Value::Array(items) => json!([[], ([items.clone(), items].concat())]),
            other => json!([other != true]),
        };
        *value = extremes[self.value % extremes.as_array()?.len()].clone();
        Some(body)
    }
}

/// The JSON pointers of the values that a mutation may replace.
fn pointers(value: &Value, at: &str) -> Vec<String> {
    match value {
        Value::Null => Vec::new(),
        Value::Object(fields) => {
            fields.iter().flat_map(|(name, it)| pointers(it, &format!("{at}/{name}"))).collect()
        }
        // Only two items, or the bytes of hashes would outnumber all else.
        Value::Array(items) => {
            let inner = (0..2).zip(items).flat_map(|(n, it)| pointers(it, &format!("{at}/{n}")));
            inner.chain([at.to_owned()]).collect()
        }
        _ => vec![at.to_owned()],
    }
}
