//! Runs the steps of a dialogue over a byte stream or over messages.
//!
//! On a stream, `expect` skips lines until one matches. A prompt has no line end, so an unfinished
//! line matches too, but only once the peer has paused: otherwise a line that arrives in two
//! segments would match by its first half.
//!
//! What is sent can be a secret, so notes give only its length.

use std::time::Duration;

use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::spec::{DialogueAction, DialogueStep};
use regex::bytes::Regex;

use crate::attribution::{Step, Stop, abstained, failed, limit_exceeded_error};
use crate::expect::{Patterns, excerpt};
use crate::setting_error::SettingError;
use crate::trace::Trace;

/// Most bytes that a dialogue receives in all, or sends in one step.
pub(crate) const READ_LIMIT: usize = 64 * 1024;
/// Longest line of a stream, in bytes.
const LINE_LIMIT: usize = 8 * 1024;

/// The connection that carries a dialogue.
pub(crate) trait Transport: Send {
    /// `true` if `expect` matches whole messages instead of lines.
    const HAS_MESSAGES: bool;

    /// Sends bytes, or one message.
    fn send(&mut self, data: &[u8]) -> impl Future<Output = Step> + Send;

    /// Returns the next bytes or the next message; `None` once the peer has closed.
    ///
    /// Without messages, it must lose nothing if it is cancelled.
    fn receive(&mut self) -> impl Future<Output = Step<Option<Vec<u8>>>> + Send;
}

/// Runs a whole dialogue that does not start TLS.
pub(crate) async fn run(
    trace: &mut Trace,
    patterns: &Patterns,
    transport: &mut impl Transport,
    steps: &[DialogueStep],
) -> Step {
    Dialogue::new(patterns, Duration::ZERO).run(trace, transport, steps).await
}

/// Checks the patterns and group references of a dialogue.
pub(crate) fn validate(steps: &[DialogueStep]) -> Result<(), SettingError> {
    let (patterns, mut groups) = (Patterns::default(), 0);
    for (place, DialogueStep { action, data }) in steps.iter().enumerate() {
        let error = |why: String| SettingError::new(format!("dialogue[{place}]"), why);
        match action {
            DialogueAction::Expect => {
                let regex = patterns.compiled(&String::from_utf8_lossy(data)).map_err(error)?;
                groups = regex.captures_len() - 1;
            }
            DialogueAction::Send => {
                if let Some(number) = data.windows(5).filter_map(group_at).find(|n| *n > groups) {
                    return Err(error(format!(
                        "{{{{{number}}}}} needs capture group {number} in the expect step before \
                         it; put that part of the pattern in parentheses"
                    )));
                }
            }
            DialogueAction::ExpectBytes | DialogueAction::StartTls => {}
        }
    }
    Ok(())
}

/// Returns the number of the group reference, such as `{{1}}`, that the data starts with.
fn group_at(data: &[u8]) -> Option<usize> {
    match data {
        [b'{', b'{', digit @ b'1'..=b'9', b'}', b'}', ..] => Some(usize::from(digit - b'0')),
        _ => None,
    }
}

/// A dialogue in progress, which can continue over another transport after STARTTLS.
pub(crate) struct Dialogue<'a> {
    patterns: &'a Patterns,
    /// Silence after which an unfinished line counts as a prompt.
    pause: Duration,
    /// Number of the current step, from 1.
    step: usize,
    unread: Vec<u8>,
    received: usize,
    /// Groups of the last match, by their numbers.
    groups: Vec<Vec<u8>>,
    /// The last `send` step, if it has `\r` or `\n` as letters and no line end.
    misquoted: Option<usize>,
}

impl<'a> Dialogue<'a> {
    pub(crate) fn new(patterns: &'a Patterns, pause: Duration) -> Self {
        let (unread, groups) = (Vec::new(), Vec::new());
        Self { patterns, pause, step: 0, unread, received: 0, groups, misquoted: None }
    }

    /// Runs these steps. After a final `StartTls`, the caller does the handshake.
    pub(crate) async fn run<T: Transport>(
        &mut self,
        trace: &mut Trace,
        transport: &mut T,
        steps: &[DialogueStep],
    ) -> Step {
        for DialogueStep { action, data } in steps {
            self.step += 1;
            match action {
                DialogueAction::Send => {
                    trace.enter(Phase::Send);
                    let is_misquoted = !T::HAS_MESSAGES
                        && !data.ends_with(b"\n")
                        && data.windows(2).any(|pair| matches!(pair, br"\r" | br"\n"));
                    self.misquoted = is_misquoted.then_some(self.step);
                    let data = self.with_groups(data)?;
                    transport.send(&data).await?;
                    trace.note(|| format!("step {}: sent {} bytes", self.step, data.len()));
                }
                DialogueAction::Expect => self.expect(trace, transport, data).await?,
                DialogueAction::ExpectBytes => self.expect_bytes(trace, transport, data).await?,
                // Such bytes are unauthenticated, and must not pass for a response over TLS.
                DialogueAction::StartTls if !self.unread.is_empty() => {
                    let why =
                        format!("received {} before the TLS handshake", excerpt(&self.unread));
                    return Err(self.failure(Phase::Tls, FailureKind::Protocol, &why));
                }
                DialogueAction::StartTls => {}
            }
        }
        Ok(())
    }

    fn with_groups(&self, mut data: &[u8]) -> Step<Vec<u8>> {
        let mut filled = Vec::with_capacity(data.len());
        while let [byte, rest @ ..] = data {
            if let Some(number) = group_at(data) {
                filled.extend(self.groups.get(number).into_iter().flatten());
                data = &data["{{1}}".len()..];
            } else {
                filled.push(*byte);
                data = rest;
            }
            if filled.len() > READ_LIMIT {
                let why = format!(
                    "the data exceeds {READ_LIMIT} bytes after capture groups are substituted"
                );
                return Err(self.size_limit_error(&why));
            }
        }
        Ok(filled)
    }

    async fn expect<T: Transport>(
        &mut self,
        trace: &mut Trace,
        transport: &mut T,
        pattern: &[u8],
    ) -> Step {
        let regex = self.patterns.compiled(&String::from_utf8_lossy(pattern));
        let regex = regex.map_err(|why| {
            abstained(AbstentionKind::Invalid, format!("dialogue step {}: {why}", self.step))
        })?;
        let mut skipped = Vec::new();
        loop {
            while let Some(line) = self.next_line(T::HAS_MESSAGES)? {
                if self.matches(trace, &regex, &line) {
                    return Ok(());
                }
                if !line.is_empty() {
                    skipped = line;
                }
            }
            if !self.unread.is_empty() && regex.is_match(&self.unread) {
                // An error after a prompt is for the next step to find.
                if let Ok(Ok(Some(more))) =
                    tokio::time::timeout(self.pause, transport.receive()).await
                {
                    self.accept(&more)?;
                    continue;
                }
                let prompt = std::mem::take(&mut self.unread);
                self.matches(trace, &regex, &prompt);
                return Ok(());
            }
            let last = if self.unread.is_empty() { &skipped } else { &self.unread }.clone();
            self.receive(trace, transport, pattern, &last).await?;
        }
    }

    async fn expect_bytes(
        &mut self,
        trace: &mut Trace,
        transport: &mut impl Transport,
        wanted: &[u8],
    ) -> Step {
        while !self.unread.starts_with(wanted) {
            let so_far = self.unread.clone();
            if !wanted.starts_with(&so_far) {
                let why = mismatch(wanted, &so_far);
                return Err(self.failure(Phase::Assert, FailureKind::Content, &why));
            }
            self.receive(trace, transport, wanted, &so_far).await?;
        }
        self.unread.drain(..wanted.len());
        trace.note(|| format!("step {}: received {}", self.step, excerpt(wanted)));
        Ok(())
    }

    /// Takes the next message, or the next finished line without its line end.
    fn next_line(&mut self, has_messages: bool) -> Step<Option<Vec<u8>>> {
        if has_messages {
            return Ok(Some(std::mem::take(&mut self.unread)).filter(|it| !it.is_empty()));
        }
        let end = self.unread.iter().position(|byte| *byte == b'\n');
        if end.unwrap_or(self.unread.len()) > LINE_LIMIT {
            let why = format!("a line has more than {LINE_LIMIT} bytes");
            return Err(self.size_limit_error(&why));
        }
        Ok(end.map(|end| {
            let mut line: Vec<u8> = self.unread.drain(..=end).collect();
            line.truncate(end - usize::from(line.ends_with(b"\r\n")));
            line
        }))
    }

    /// Returns `true` if the line matches, and then keeps its groups.
    fn matches(&mut self, trace: &mut Trace, regex: &Regex, line: &[u8]) -> bool {
        let Some(found) = regex.captures(line) else { return false };
        let groups = found.iter().map(|group| group.map_or(Vec::new(), |it| it.as_bytes().into()));
        self.groups = groups.collect();
        trace.note(|| format!("step {}: received {}", self.step, excerpt(line)));
        true
    }

    /// Waits for more data, because `last` was not what is `wanted`.
    async fn receive(
        &mut self,
        trace: &mut Trace,
        transport: &mut impl Transport,
        wanted: &[u8],
        last: &[u8],
    ) -> Step {
        let phase = if self.received == 0 { Phase::FirstByte } else { Phase::Body };
        let why = mismatch(wanted, last);
        trace.enter(phase);
        let hint = self.misquoted.map_or(String::new(), |step| {
            format!("; step {step} sent a literal \\r or \\n, so write it in double quotes")
        });
        trace.wait_for(format!("step {}: {why}{hint}", self.step));
        match transport.receive().await {
            Ok(Some(more)) => self.accept(&more),
            Ok(None) if last.is_empty() => Err(self.failure(
                phase,
                FailureKind::Reset,
                &format!("{why}, but the peer closed the connection"),
            )),
            Ok(None) => Err(self.failure(Phase::Assert, FailureKind::Content, &why)),
            Err(Stop::Fail(it)) => {
                Err(self.failure(phase, it.kind, &format!("{why}: {}", it.detail)))
            }
            Err(own) => Err(own),
        }
    }

    fn accept(&mut self, more: &[u8]) -> Step {
        self.received += more.len();
        if self.received > READ_LIMIT {
            let why = format!("the peer sent more than {READ_LIMIT} bytes");
            return Err(self.size_limit_error(&why));
        }
        self.unread.extend_from_slice(more);
        Ok(())
    }

    fn size_limit_error(&self, why: &str) -> Stop {
        limit_exceeded_error(format!("step {}: {why}", self.step))
    }

    fn failure(&self, phase: Phase, kind: FailureKind, why: &str) -> Stop {
        failed(phase, kind, format!("step {}: {why}", self.step))
    }
}

fn mismatch(wanted: &[u8], last: &[u8]) -> String {
    if last.is_empty() {
        format!("expected {}", excerpt(wanted))
    } else {
        format!("expected {}, received {}", excerpt(wanted), excerpt(last))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use DialogueAction::{Expect, ExpectBytes, Send, StartTls};

    /// A peer that delivers these parts and closes. An empty part is a long pause.
    struct Script<const HAS_MESSAGES: bool> {
        parts: VecDeque<Vec<u8>>,
        sent: Vec<u8>,
    }

    impl<const HAS_MESSAGES: bool> Transport for Script<HAS_MESSAGES> {
        const HAS_MESSAGES: bool = HAS_MESSAGES;

        async fn send(&mut self, data: &[u8]) -> Step {
            self.sent.extend(data);
            Ok(())
        }

        async fn receive(&mut self) -> Step<Option<Vec<u8>>> {
            if self.parts.pop_front_if(|part| part.is_empty()).is_some() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok(self.parts.pop_front())
        }
    }

    fn steps(steps: &[(DialogueAction, &str)]) -> Vec<DialogueStep> {
        steps.iter().map(|&(action, data)| DialogueStep { action, data: data.into() }).collect()
    }

    /// Returns what was sent, or else the failure.
    async fn outcome<const HAS_MESSAGES: bool>(
        parts: &[&str],
        dialogue: &[(DialogueAction, &str)],
    ) -> String {
        let parts = parts.iter().map(|part| part.as_bytes().to_vec()).collect();
        let mut peer = Script::<HAS_MESSAGES> { parts, sent: Vec::new() };
        let patterns = Patterns::default();
        let mut runner = Dialogue::new(&patterns, Duration::from_millis(50));
        match runner.run(&mut Trace::new(false), &mut peer, &steps(dialogue)).await {
            Ok(()) => String::from_utf8_lossy(&peer.sent).into_owned(),
            Err(stop) => stop.to_string(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn lines_and_prompts_match_however_they_are_split() {
        let pong = [(Expect, r"^PING :(\S+)$"), (Send, "PONG {{1}} {{x}}")];
        for parts in [
            &["NOTICE hello\r\nPING :abc\r\n"][..],
            &["PING :a", "bc\r", "\n"],
            &["PI", "", "NG :abc\n"],
            &["PING :abc"],
            &["PING :abc", "", "def"],
        ] {
            assert_eq!(outcome::<false>(parts, &pong).await, "PONG abc {{x}}", "{parts:?}");
        }
        let login = [(Expect, "^login: $"), (Send, "a\n"), (Expect, "^Password"), (Send, "b\n")];
        assert_eq!(outcome::<false>(&["hi\nlogin: ", "", "Password: "], &login).await, "a\nb\n");
        let binary = [(ExpectBytes, "S\0"), (Expect, "^ok$"), (StartTls, ""), (Send, "done")];
        assert_eq!(outcome::<false>(&["S", "\0ok", "\n"], &binary).await, "done");
    }

    #[tokio::test(start_paused = true)]
    async fn messages_match_as_a_whole() {
        let dialogue = [(Expect, r"^a\n(.)$"), (Send, "{{1}}")];
        assert_eq!(outcome::<true>(&["a", "\nb", "a\nc"], &dialogue).await, "c");
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_names_the_step_and_the_last_line() {
        let dialogue = [(Send, "secret"), (Expect, "^220"), (StartTls, "")];
        let (long, many) = ("x".repeat(LINE_LIMIT + 1), "x\n".repeat(READ_LIMIT));
        for (parts, want) in [
            (
                &[][..],
                r#"first_byte reset: step 2: expected "^220", but the peer closed the connection"#,
            ),
            (&["421 busy\r\n"], r#"assert content: step 2: expected "^220", received "421 busy""#),
            (
                &["220 go\r\n250"],
                r#"tls protocol: step 3: received "250" before the TLS handshake"#,
            ),
            (&[&long], "invalid: step 2: a line has more than 8192 bytes"),
            (&[&many], "invalid: step 2: the peer sent more than 65536 bytes"),
        ] {
            assert_eq!(outcome::<false>(parts, &dialogue).await, want);
        }
        let other = outcome::<false>(&["N"], &[(ExpectBytes, "SS")]).await;
        assert_eq!(other, r#"assert content: step 1: expected "SS", received "N""#);
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_after_a_line_end_in_letters_suggests_double_quotes() {
        let (patterns, limit) = (Patterns::default(), Duration::from_millis(100));
        for (sent, has_hint) in [(r"PING\r\n", true), ("PING\r\n", false), ("a\\n\n", false)] {
            let mut peer = Script::<false> { parts: [Vec::new()].into(), sent: Vec::new() };
            let (mut trace, dialogue) = (Trace::new(false), steps(&[(Send, sent), (Expect, "OK")]));
            let running = run(&mut trace, &patterns, &mut peer, &dialogue);
            assert!(tokio::time::timeout(limit, running).await.is_err());
            let detail = trace.timeout(limit).to_string();
            let hint = r"; step 1 sent a literal \r or \n, so write it in double quotes";
            assert_eq!(detail.ends_with(hint), has_hint, "{detail}");
        }
    }

    #[test]
    fn bad_patterns_and_missing_groups_are_refused() {
        assert_eq!(validate(&steps(&[(Expect, "(a)(b)"), (Send, "{{2}}")])), Ok(()));
        for (dialogue, want) in [
            ([(Send, "("), (Expect, "(")], "dialogue[1]: \"(\" is not usable: unclosed group"),
            ([(Expect, "(a)"), (Send, "{{2}}")], "dialogue[1]: {{2}} needs capture group 2"),
        ] {
            let error = validate(&steps(&dialogue)).expect_err(want).to_string();
            assert!(error.starts_with(want), "{error}");
        }
    }
}
