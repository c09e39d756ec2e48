//! `holdfast ca rotate`: replaces the authority in four steps, while the cluster serves.
//!
//! ```text
//! step      is safe when                          ca.pem    ca.key  certificates
//! begin                                           old, new  old     old
//! reissue   everybody trusts the new authority    old, new  new     new
//! drop      nobody shows an old certificate       new       new     new
//! finish    no agent trusts the old authority
//! ```
//!
//! The files say how far a rotation is. One rename decides each step, and a repeated step completes
//! what follows from it. So a run may die anywhere. Other authorities in `ca.pem` stay there.

use std::path::PathBuf;
use std::time::Duration;

use holdfast_types::pem;
use holdfast_wire::tls::CertificateFacts;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::renew::{Renewer, failed};
use super::rotation_blockers::{Authorities, clients_lacking_new_ca, obstacles};
use super::store::{Store, put, read};
use super::usage::Usage;
use super::{CERT_MODE, KEY_MODE, load};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Page, Table};
use crate::session::Session;
use crate::{clock, durable, text_input};

/// Pause between two looks at the agents, which take new files within seconds.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Arguments of `ca rotate`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Step to run. Without one, show the next step and whether it is safe.
    #[arg(value_enum)]
    pub(super) step: Option<Step>,
    /// Directory containing ca.pem and ca.key.
    #[arg(long, default_value = ".", value_name = "DIR")]
    pub(super) dir: PathBuf,
    /// Validity of the new CA, in days.
    #[arg(long, default_value_t = 3650, value_name = "DAYS")]
    pub(super) days: u32,
    /// Skip the safety check with the agents. Anyone without the files from the previous step is locked out.
    #[arg(long)]
    pub(super) unchecked: bool,
    /// Continue even if users or workloads may lack the new CA, or last used a certificate of the old one.
    #[arg(long)]
    pub(super) lock_out_clients: bool,
}

/// A step of a rotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(super) enum Step {
    /// Create the new CA and add it to ca.pem.
    Begin,
    /// Reissue every certificate in the directory from the new CA.
    Reissue,
    /// Remove the old CA from ca.pem.
    Drop,
    /// Check that no agent trusts the old CA, and finish the rotation.
    Finish,
}

impl Step {
    fn label(self) -> &'static str {
        match self {
            Self::Begin => "begin",
            Self::Reissue => "reissue",
            Self::Drop => "drop",
            Self::Finish => "finish",
        }
    }

    /// What has to be copied before this step.
    pub(super) fn needs(self, store: Store<'_>) -> String {
        let dir = store.0.display();
        match self {
            Self::Begin => String::new(),
            Self::Reissue | Self::Finish if store.is_of_agent() => {
                "copy ca.pem to every agent and user; guards fetch it themselves".to_owned()
            }
            Self::Reissue | Self::Finish => {
                "copy ca.pem to every agent and every client".to_owned()
            }
            Self::Drop if store.is_of_agent() => format!(
                "copy ca.key to every other voter, and run `holdfast ca renew operator \
                 {dir}/tls/agent.pem --dir {dir}` and `holdfast status` there; renew the \
                 certificates of users; learners and guards renew their own"
            ),
            Self::Drop => {
                "copy each renewed certificate and key to the host that uses it".to_owned()
            }
        }
    }
}

/// The first step that the files do not show as taken.
fn next_step(store: Store<'_>) -> Result<Step, Failure> {
    let signer = load(store.0)?.facts().map_err(failed)?;
    if !store.is_rotating() {
        return Ok(Step::Begin);
    }
    let (Authorities { old, new }, bundle) = (authorities(store)?, read(&store.0.join("ca.pem"))?);
    Ok(match (bundle.contains(&new), signer == new, bundle.contains(&old)) {
        (false, ..) => Step::Begin,
        (true, false, _) => Step::Reissue,
        (true, true, true) => Step::Drop,
        (true, true, false) => Step::Finish,
    })
}

fn authorities(store: Store<'_>) -> Result<Authorities, Failure> {
    let one = |name| read(&store.rotation(name)).map(|mut all| all.remove(0));
    Ok(Authorities { old: one("old.pem")?, new: one("new.pem")? })
}

pub(super) async fn run(args: &Args, session: &Session) -> Result<Page, Failure> {
    let store = Store(&args.dir);
    let _lock = store.lock()?;
    let next = next_step(store)?;
    let Some(step) = args.step else { return standing(args, session, next).await };
    if step == Step::Finish && !store.is_rotating() {
        return Ok(Page::line(data(Step::Begin, &Value::Null), "no rotation is in progress"));
    }
    if step > next {
        let message = format!("cannot {} yet: the step {} comes first", step.label(), next.label());
        return Err(Failure::new(Exit::Blocked, message).next(command(args, next)));
    }
    if step == next && step != Step::Begin && !args.unchecked {
        await_safety(args, session, step).await?;
    }
    let abandoned = if step == Step::Finish { abandoned_ca_warnings(store)? } else { Vec::new() };
    let (done, reissued) = take(store, step, args.days)?;
    let (table, renewed) = reissued.unzip();
    let mut page = Page::new(data(next_step(store)?, &renewed.unwrap_or_default()));
    if let Some(table) = table.filter(|table| !table.is_empty()) {
        page = page.table(table);
    }
    Ok(page.text(advice(args, next_step(store)?, &done)).warnings(abandoned))
}

/// Returns a warning for each trusted CA that an earlier, unfinished rotation created.
///
/// It is not dropped, because clients may hold certificates from it.
pub(super) fn abandoned_ca_warnings(store: Store<'_>) -> Result<Vec<String>, Failure> {
    let Authorities { old, new } = authorities(store)?;
    let bundle = read(&store.0.join("ca.pem"))?;
    let abandoned = (1..).zip(&bundle).filter(|(_, it)| **it != new && it.is_endorsed_by(&old));
    let warnings = abandoned.map(|(position, authority)| {
        format!(
            "{} is from an unfinished rotation and is still trusted; renew what it signed, then \
             delete certificate {position} from ca.pem and copy that file to every agent",
            authority.holder
        )
    });
    Ok(warnings.collect())
}

/// Takes a step, or completes it. Returns what is so now, and the certificates that it renewed.
pub(super) fn take(
    store: Store<'_>,
    step: Step,
    days: u32,
) -> Result<(String, Option<(Table, Value)>), Failure> {
    let file = store.0.join("ca.pem");
    if step == Step::Begin && !store.is_rotating() {
        make_authority(store, days)?;
    }
    let (Authorities { old, new }, mut bundle) = (authorities(store)?, read(&file)?);
    let write = |bundle: &[CertificateFacts]| {
        put(&[(&file, &bundle.iter().map(CertificateFacts::pem).collect::<String>(), CERT_MODE)])
    };
    match step {
        Step::Begin => {
            if !bundle.contains(&new) {
                bundle.push(new.clone());
                write(&bundle)?;
            }
            Ok((format!("{} now contains the new CA, {}", file.display(), new.holder), None))
        }
        Step::Reissue => {
            Ok(("the new CA now signs certificates".to_owned(), Some(reissue(store, &old)?)))
        }
        Step::Drop => {
            // A reissue that died has left some.
            let reissued = reissue(store, &old)?;
            let kept = store.keep("ca", &old)?;
            bundle.retain(|one| *one != old);
            write(&bundle)?;
            let (file, kept) = (file.display(), kept.display());
            Ok((
                format!(
                    "{file} no longer contains the old CA; use {kept} to verify old signatures"
                ),
                Some(reissued),
            ))
        }
        Step::Finish => {
            let removed = std::fs::remove_file(store.rotation("new.pem"))
                .and_then(|()| std::fs::remove_dir_all(store.rotation("")));
            removed.map_err(|error| {
                Failure::error(format!("cannot remove {}: {error}", store.rotation("").display()))
            })?;
            Ok((
                format!("the rotation is complete: {} has replaced {}", new.holder, old.holder),
                None,
            ))
        }
    }
}

fn make_authority(store: Store<'_>, days: u32) -> Result<(), Failure> {
    let old = load(store.0)?;
    let new = old.successor(clock::now(), days).map_err(failed)?;
    let [old_pem, new_key, new_pem] =
        ["old.pem", "new.key", "new.pem"].map(|name| store.rotation(name));
    if !old_pem.exists() {
        // This makes the directory, and makes it durable.
        durable::write_new(&old_pem, b"", CERT_MODE)
            .map_err(|error| durable::unwritten(&old_pem, &error, "run the command again"))?;
    }
    put(&[(&old_pem, old.cert_pem(), CERT_MODE), (&new_key, &new.key_pem(), KEY_MODE)])?;
    put(&[(&new_pem, new.cert_pem(), CERT_MODE)])
}

/// Lets the new authority sign, and renews what the old one signed.
fn reissue(store: Store<'_>, old: &CertificateFacts) -> Result<(Table, Value), Failure> {
    let file = store.rotation("new.key");
    let unusable = |why: String| Failure::error(format!("cannot use {}: {why}", file.display()));
    let key =
        text_input::pem(&file, pem::why_no_key).map_err(|error| unusable(error.to_string()))?;
    let new = authorities(store)?.new.pem();
    // The old key is gone after this.
    holdfast_wire::ca::Authority::load(&new, &key).map_err(|error| unusable(error.to_string()))?;
    put(&[(&store.0.join("ca.key"), &key, KEY_MODE)])?;
    let (renewer, now) = (Renewer::of(store)?, clock::now());
    let mut due = store.current();
    // What was revoked or has run out by itself gets no new life.
    due.retain(|one| {
        let is_alive = one.facts.ends > now || one.facts.ends >= old.ends;
        let is_ours =
            one.facts.is_signed_by(old) && holdfast_wire::ca::Subject::of(&one.facts).is_some();
        is_ours && is_alive && !store.is_revoked(&one.facts)
    });
    let successors: Result<Vec<_>, _> =
        due.into_iter().map(|one| renewer.successor(one, now)).collect();
    renewer.replace(&successors?)
}

/// What stands against a step now.
async fn look(args: &Args, session: &Session, step: Step) -> Result<Vec<String>, Failure> {
    let store = Store(&args.dir);
    let client = session.client()?;
    let mut usage = Usage::ask(&client).await?;
    if args.lock_out_clients && step == Step::Drop {
        usage.known.clients.clear();
    }
    // Somebody may have revoked them from another machine.
    let revoked = usage.revocation_list();
    for one in store.current().iter().filter(|one| revoked.covers(one.facts.id())) {
        store.mark_revoked(&one.facts.serial)?;
    }
    let own = client.connection().security.material();
    let authorities = authorities(store)?;
    let mut found = obstacles(step, &authorities, &usage, own.as_deref());
    if step == Step::Reissue {
        found.extend(clients_lacking_new_ca(
            &authorities.new,
            &usage,
            own.as_deref(),
            store.is_of_agent() && !args.lock_out_clients,
        ));
    }
    Ok(found)
}

/// Waits until a step is safe. Errors: it is not, within the command's time.
async fn await_safety(args: &Args, session: &Session, step: Step) -> Result<(), Failure> {
    let until = Instant::now() + session.options.patience();
    loop {
        let found = look(args, session, step).await;
        let found =
            found.map_err(|failure| failure.also("if no agent is reachable, add --unchecked"))?;
        if found.is_empty() {
            return Ok(());
        }
        if Instant::now() >= until {
            let message = format!("it is not safe to {} yet: {}", step.label(), found.join("; "));
            let next = format!("{}, then: {}", step.needs(Store(&args.dir)), command(args, step));
            return Err(Failure::new(Exit::Blocked, message).next(next));
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn standing(args: &Args, session: &Session, next: Step) -> Result<Page, Failure> {
    if next == Step::Begin {
        let text = format!("no rotation is in progress\nto start one: {}", command(args, next));
        return Ok(Page::line(data(next, &Value::Null), text));
    }
    let found = if args.unchecked { Vec::new() } else { look(args, session, next).await? };
    let text = match (found.is_empty(), args.unchecked) {
        (true, false) => format!("the next step is safe: {}", command(args, next)),
        _ => advice(args, next, "a rotation is in progress"),
    };
    let mut data = data(next, &Value::Null);
    data["obstacles"] = json!(found);
    Ok(Page::new(data).warnings(found).text(text))
}

fn data(next: Step, renewed: &Value) -> Value {
    let renewed = renewed.as_array().cloned().unwrap_or_default();
    json!({ "rotating": next != Step::Begin, "next_step": next.label(), "renewed": renewed })
}

fn advice(args: &Args, next: Step, done: &str) -> String {
    match next {
        Step::Begin if Store(&args.dir).is_of_agent() => format!(
            "{done}\nnext: check that every voter has this ca.key, and replace ca.key and ca.pem in \
             your offline copy of keep-offline"
        ),
        Step::Begin => done.to_owned(),
        _ => {
            format!("{done}\nnext: {}\nthen: {}", next.needs(Store(&args.dir)), command(args, next))
        }
    }
}

fn command(args: &Args, step: Step) -> String {
    format!("holdfast ca rotate {} --dir {}", step.label(), args.dir.display())
}
