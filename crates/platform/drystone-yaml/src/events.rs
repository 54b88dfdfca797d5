//! libyaml's parser behind a safe interface.
#![expect(unsafe_code, reason = "libyaml-rs has libyaml's C interface")]

use crate::Error;
use libyaml_rs as sys;
use std::ffi::CStr;
use std::mem::MaybeUninit;

/// One step through the text.
pub(crate) struct Event {
    pub(crate) kind: Kind,
    pub(crate) line: usize,
    pub(crate) anchor: Option<String>,
    pub(crate) tag: Option<String>,
}

pub(crate) enum Kind {
    /// The start of the text or of a document.
    Start,
    Scalar {
        text: String,
        is_plain: bool,
    },
    /// The event's anchor names the value.
    Alias,
    List,
    Map,
    /// The end of a list, a map, a document or the text.
    End,
}

pub(crate) struct Events<'a> {
    /// A raw pointer, because the parser points to itself and so must not be moved or borrowed uniquely.
    parser: *mut sys::yaml_parser_t,
    text: &'a str,
}

impl<'a> Events<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        let parser = Box::into_raw(Box::<sys::yaml_parser_t>::new_uninit()).cast();
        // SAFETY: the allocation has the parser's size, and the first call fills all of it. That call
        // cannot fail, because libyaml-rs aborts if it gets no memory. `text` outlives the parser.
        unsafe {
            let _ = sys::yaml_parser_initialize(parser);
            sys::yaml_parser_set_input_string(parser, text.as_ptr(), text.len() as u64);
        }
        Self { parser, text }
    }

    /// After an error or the end of the text, every event is [`Kind::End`].
    pub(crate) fn next(&mut self) -> Result<Event, Error> {
        let mut raw = MaybeUninit::uninit();
        // SAFETY: the parser is initialized, and `raw` has room for an event.
        if unsafe { sys::yaml_parser_parse(self.parser, raw.as_mut_ptr()) }.fail {
            return Err(self.error());
        }

        // SAFETY: the parser has filled the event, which is copied before it is deleted.
        unsafe {
            let event = copy(raw.assume_init_ref());
            sys::yaml_event_delete(raw.as_mut_ptr());
            Ok(event)
        }
    }

    fn error(&self) -> Error {
        // SAFETY: the parser is initialized, and nothing changes it during this borrow.
        let parser = unsafe { &*self.parser };
        // SAFETY: both messages are null or static C strings.
        let [problem, context] =
            [parser.problem, parser.context].map(|message| unsafe { string(message.cast()) });
        let problem = problem.unwrap_or_default();

        // For a forbidden character, libyaml reports only the offset.
        if parser.error == sys::YAML_READER_ERROR {
            let offset = usize::try_from(parser.problem_offset).unwrap_or(usize::MAX);
            let before = self.text.bytes().take(offset);
            return Error::new(before.filter(|byte| *byte == b'\n').count() + 1, problem);
        }

        let line = line_of(parser.problem_mark);
        let start = line_of(parser.context_mark);
        match context {
            Some(context) if start != line => {
                Error::new(line, format!("{problem} {context} that starts in line {start}"))
            }
            _ if problem.ends_with("cannot start any token") => Error::new(
                line,
                format!(
                    "{problem}; indent with spaces instead of tabs, or put the value in quotes"
                ),
            ),
            _ if problem.ends_with("unexpected ':'") => {
                Error::new(line, format!("{problem}; add a space after the colon"))
            }
            _ => Error::new(line, problem),
        }
    }
}

impl Drop for Events<'_> {
    fn drop(&mut self) {
        // SAFETY: `new` allocated and initialized the parser, and nothing uses it after this.
        unsafe {
            sys::yaml_parser_delete(self.parser);
            drop(Box::from_raw(self.parser.cast::<MaybeUninit<sys::yaml_parser_t>>()));
        }
    }
}

/// # Safety
/// The parser has filled `raw`, and the event has not been deleted.
unsafe fn copy(raw: &sys::yaml_event_t) -> Event {
    // SAFETY: each arm reads the part of the union that belongs to the event's type. Anchors and tags
    // are null or C strings, and a scalar's value has `length` bytes.
    let (kind, anchor, tag) = unsafe {
        match raw.type_ {
            sys::YAML_STREAM_START_EVENT | sys::YAML_DOCUMENT_START_EVENT => {
                (Kind::Start, None, None)
            }
            sys::YAML_SCALAR_EVENT => {
                let it = raw.data.scalar;
                let length = usize::try_from(it.length).expect("the value is in memory");
                let bytes = std::slice::from_raw_parts(it.value, length);
                let text = String::from_utf8_lossy(bytes).into_owned();
                let is_plain = it.style == sys::YAML_PLAIN_SCALAR_STYLE;
                (Kind::Scalar { text, is_plain }, string(it.anchor), string(it.tag))
            }
            sys::YAML_ALIAS_EVENT => (Kind::Alias, string(raw.data.alias.anchor), None),
            sys::YAML_SEQUENCE_START_EVENT => {
                let it = raw.data.sequence_start;
                (Kind::List, string(it.anchor), string(it.tag))
            }
            sys::YAML_MAPPING_START_EVENT => {
                let it = raw.data.mapping_start;
                (Kind::Map, string(it.anchor), string(it.tag))
            }
            _ => (Kind::End, None, None),
        }
    };
    Event { kind, line: line_of(raw.start_mark), anchor, tag }
}

/// # Safety
/// `pointer` is null or points to a C string.
unsafe fn string(pointer: *const u8) -> Option<String> {
    // SAFETY: the pointer is not null, so it points to a C string.
    (!pointer.is_null()).then(|| unsafe { CStr::from_ptr(pointer.cast()) }.to_string_lossy().into())
}

fn line_of(mark: sys::yaml_mark_t) -> usize {
    usize::try_from(mark.line + 1).unwrap_or(usize::MAX)
}
