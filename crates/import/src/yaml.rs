//! Reads YAML and JSON into the tree of an import, with aliases and merge keys resolved.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_host::saved;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput};

use super::tree::{Content, MAX_DEPTH, NO_BREAK_SPACES, Node};

/// Most memory of a tree with its aliases expanded, in bytes.
const MAX_EXPANDED: usize = 256 << 20;

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Rewrites each scalar that is not a key.
    expand: &'a dyn Fn(&str) -> String,
    anchors: BTreeMap<usize, Node>,
    aliased: BTreeSet<usize>,
    /// Anchors of the top-level values of the current document, with their keys.
    top_anchors: Vec<(usize, String)>,
    size: usize,
}

/// Returns the documents that are not empty. Errors: the line, and what is wrong there.
pub(super) fn parse(text: &str, expand: &dyn Fn(&str) -> String) -> Result<Vec<Node>, String> {
    let text = holdfast_manifest::marked(text);
    let mut reader = Reader {
        parser: Parser::new_from_str(&text),
        expand,
        anchors: BTreeMap::new(),
        aliased: BTreeSet::new(),
        top_anchors: Vec::new(),
        size: 0,
    };
    reader.documents().map_err(|(line, problem)| {
        let odd = text.lines().nth(line.saturating_sub(1)).and_then(saved::lookalike);
        let odd = odd.map(|what| format!("; the line has {what}")).or_else(|| {
            let (line, what) = saved::find_yaml_lookalike_character(&text)?;
            Some(format!("; line {line} has {what}"))
        });
        let odd = odd.unwrap_or_default();
        format!("line {line}: {problem}{odd}")
    })
}

type Parsed<T> = Result<T, (usize, String)>;

/// Returns the memory that a value takes, and its depth.
fn measure(node: &Node) -> (usize, usize) {
    let binary = if let Content::Binary(bytes) = &node.content { bytes.len() } else { 0 };
    let own = size_of::<Node>() + node.key.len() + node.peek().map_or(binary, str::len);
    let children = node.children().iter().map(measure);
    children.fold((own, 1), |(size, depth), child| (size + child.0, depth.max(child.1 + 1)))
}

impl<'a> Reader<'a> {
    fn documents(&mut self) -> Parsed<Vec<Node>> {
        let mut documents = Vec::new();
        while let Some((event, line)) = self.next()? {
            let document = self.node(event, line, 0)?;
            // A top-level key that only defines an anchor is reported where the anchor is used.
            for (anchor, key) in std::mem::take(&mut self.top_anchors) {
                if self.aliased.contains(&anchor) && !super::SECTIONS.contains(&key.as_str()) {
                    document.children().iter().filter(|it| it.key == key).for_each(Node::consume);
                }
            }
            if !matches!(document.content, Content::Null) {
                documents.push(document);
            }
        }
        Ok(documents)
    }

    /// Returns the start of the next value; `None` at the end of a collection or of the text.
    fn next(&mut self) -> Parsed<Option<(Event<'a>, usize)>> {
        for event in &mut self.parser {
            let (event, span) = event.map_err(|error| (error.marker().line(), error.info()))?;
            match event {
                Event::SequenceEnd | Event::MappingEnd => break,
                Event::Alias(_)
                | Event::Scalar(..)
                | Event::SequenceStart(..)
                | Event::MappingStart(..) => return Ok(Some((event, span.start.line()))),
                _ => {}
            }
        }
        Ok(None)
    }

    fn node(&mut self, event: Event<'a>, line: usize, depth: usize) -> Parsed<Node> {
        self.spend((size_of::<Node>(), depth), line)?;
        let anchor = event.anchor_id();
        let content = match event {
            Event::Alias(anchor) => {
                let cycle = || (line, "a YAML alias refers to itself".to_owned());
                let node = self.anchors.get(&anchor).ok_or_else(cycle)?.clone();
                let (size, height) = measure(&node);
                self.spend((size, depth + height), line)?;
                self.aliased.insert(anchor);
                return Ok(node);
            }
            Event::Scalar(text, _, _, Some(tag)) if tag.suffix() == "binary" => {
                let text: String = text.split_whitespace().collect();
                let bytes = data_encoding::BASE64.decode(text.as_bytes());
                Content::Binary(bytes.map_err(|_| (line, "!!binary needs base64".to_owned()))?)
            }
            Event::Scalar(text, ScalarStyle::Plain, ..) if matches!(&*text, "" | "~" | "null") => {
                Content::Null
            }
            Event::Scalar(text, ScalarStyle::Plain, ..)
                if text.trim_start_matches('-').starts_with(NO_BREAK_SPACES) =>
            {
                return Err((line, "a value without quotes starts with a space".into()));
            }
            Event::Scalar(text, ..) => Content::Text((self.expand)(&text)),
            Event::MappingStart(..) => Content::Map(self.entries(depth)?),
            _ => {
                let mut items = Vec::new();
                while let Some((event, line)) = self.next()? {
                    items.push(self.node(event, line, depth + 1)?);
                }
                Content::List(items)
            }
        };
        let node = Node::new(line, content);
        if let Some(anchor) = anchor {
            self.spend(measure(&node), line)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn entries(&mut self, depth: usize) -> Parsed<Vec<Node>> {
        let (mut entries, mut merged) = (Vec::new(), Vec::new());
        while let Some((event, line)) = self.next()? {
            let (Event::Scalar(key, ..), Some((event, _))) = (event, self.next()?) else {
                return Err((line, "a key must be text; quote a value that starts with {".into()));
            };
            if key.trim_start_matches('-').starts_with(NO_BREAK_SPACES)
                || key.ends_with(NO_BREAK_SPACES)
            {
                return Err((line, "a key starts or ends with a space".into()));
            }
            let anchor = event.anchor_id().filter(|_| depth == 0);
            self.top_anchors.extend(anchor.map(|anchor| (anchor, key.to_string())));
            let mut value = self.node(event, line, depth + 1)?;
            match value.content {
                Content::Map(defaults) if key == "<<" => merged.extend(defaults),
                Content::List(maps) if key == "<<" && maps.iter().all(Node::is_map) => {
                    merged.extend(maps.iter().flat_map(Node::children).cloned());
                }
                _ => {
                    (value.key, value.line) = (key.into_owned(), line);
                    entries.push(value);
                }
            }
        }
        let mut keys: BTreeSet<String> = entries.iter().map(|entry| entry.key.clone()).collect();
        entries.extend(merged.into_iter().filter(|entry| keys.insert(entry.key.clone())));
        Ok(entries)
    }

    fn spend(&mut self, (size, depth): (usize, usize), line: usize) -> Parsed<()> {
        self.size += size;
        if depth > MAX_DEPTH {
            return Err((line, format!("values are nested more than {MAX_DEPTH} levels deep")));
        }
        if self.size > MAX_EXPANDED {
            let most = MAX_EXPANDED >> 20;
            return Err((
                line,
                format!("with YAML aliases expanded, the document takes more than {most} MiB"),
            ));
        }
        Ok(())
    }
}
