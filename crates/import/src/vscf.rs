//! Reads the configuration language of gdnsd into the tree of an import.

use super::tree::{Content, MAX_DEPTH, NO_BREAK_SPACES, Node};

struct Reader<'a> {
    rest: &'a [u8],
    line: usize,
}

/// Returns the top-level hash. Errors: the line, and what is wrong there.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, String> {
    let mut reader = Reader { rest: text.as_bytes(), line: 1 };
    match reader.members(None, 0) {
        Ok(entries) => Ok(vec![Node::new(1, Content::Map(entries))]),
        Err(problem) => Err(format!("line {}: {problem}", reader.line)),
    }
}

type Parsed<T> = Result<T, &'static str>;

impl Reader<'_> {
    fn take(&mut self) -> Option<u8> {
        let byte = *self.rest.split_off_first()?;
        self.line += usize::from(byte == b'\n');
        Some(byte)
    }

    fn take_prefix(&mut self, prefix: &[u8]) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// Skips whitespace, commas and comments, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        let mut in_comment = false;
        while let Some(&byte) = self.rest.first() {
            in_comment = byte != b'\n' && (in_comment || matches!(byte, b'#' | b';'));
            if !in_comment && byte != b',' && !byte.is_ascii_whitespace() {
                return Some(byte);
            }
            self.take();
        }
        None
    }

    /// Reads a hash or an array up to the byte that closes it.
    fn members(&mut self, end: Option<u8>, depth: usize) -> Parsed<Vec<Node>> {
        let mut members = Vec::new();
        while self.peek() != end {
            if end == Some(b']') || self.rest.starts_with(b"$include{") {
                members.push(self.value(depth)?);
                continue;
            }
            let (line, key) = (self.line, self.string()?);
            self.peek();
            if !self.take_prefix(b"=>") && !self.take_prefix(b"=") {
                return Err("expected => or = after a key");
            }
            let mut value = self.value(depth)?;
            (value.key, value.line) = (key, line);
            members.push(value);
        }
        self.take();
        Ok(members)
    }

    fn value(&mut self, depth: usize) -> Parsed<Node> {
        if depth >= MAX_DEPTH {
            return Err("values are nested too deeply");
        }
        self.peek();
        let line = self.line;
        let content = if self.take_prefix(b"$include{") {
            while self.take().ok_or("$include has no closing brace")? != b'}' {}
            let mut include = Node::new(line, Content::Null);
            include.key = "$include".into();
            include.omit("included files are not read; paste their content inline");
            return Ok(include);
        } else if self.take_prefix(b"{") {
            Content::Map(self.members(Some(b'}'), depth + 1)?)
        } else if self.take_prefix(b"[") {
            Content::List(self.members(Some(b']'), depth + 1)?)
        } else {
            Content::Text(self.string()?)
        };
        Ok(Node::new(line, content))
    }

    fn string(&mut self) -> Parsed<String> {
        const UNCLOSED: &str = "the file ends before a closing brace, bracket or quote";
        let is_quoted = self.take_prefix(b"\"");
        let ends = |byte: &u8| byte.is_ascii_whitespace() || b"][}{;#,\"=".contains(byte);
        if !is_quoted && ends(self.rest.first().ok_or(UNCLOSED)?) {
            return Err("expected a key or a value");
        }
        let mut bytes = Vec::new();
        while is_quoted || !self.rest.first().is_none_or(ends) {
            match self.take().ok_or(UNCLOSED)? {
                b'"' => break,
                b'\\' => {
                    let digits = self.rest.get(..3).filter(|it| it.iter().all(u8::is_ascii_digit));
                    let Some(digits) = digits else {
                        bytes.push(self.take().ok_or(UNCLOSED)?);
                        continue;
                    };
                    let byte = String::from_utf8_lossy(digits).parse();
                    bytes.push(byte.map_err(|_| "an escape must be \\000 to \\255")?);
                    self.rest = &self.rest[3..];
                }
                byte => bytes.push(byte),
            }
        }
        let text = String::from_utf8(bytes).map_err(|_| "the escapes in a string are not UTF-8")?;
        if !is_quoted && text.contains(NO_BREAK_SPACES) {
            return Err("the line has a no-break space: type a plain one");
        }
        Ok(text)
    }
}
