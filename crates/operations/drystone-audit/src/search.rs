//! Finds lines by user, time, operation and key prefix. It reads a page at a time, in bounded memory.

mod filter;

use crate::files::line_start;
use crate::line::{Line, time_of};
use crate::segments::{Lines, Segment, rotated};
use drystone_api::activitypb::{AuditPage, AuditRequest};
use filter::Filter;
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::UNIX_EPOCH;

/// A page ends when it has so many bytes, or when so many were read for it.
const PAGE_BYTES: usize = 256 << 10;
const PAGE_READ_BYTES: usize = 4 << 20;
/// A search for the newest lines goes backwards through a file in steps of this size.
const WINDOW_BYTES: u64 = 1 << 20;
/// It keeps at most this much of a compressed file, which it can only read forwards.
const NEWEST_BYTES_MAX: usize = 8 << 20;
/// All files are opened at first, so that a rotation cannot disturb the search.
const FILES_MAX: usize = 500;
/// A line has the time of the member that proposed it, whose clock may be off.
const CLOCK_SLACK_MS: u64 = 3_600_000;

/// A search in progress.
#[derive(Debug)]
pub struct Search {
    filter: Filter,
    /// In the order in which they are read.
    parts: VecDeque<Part>,
    window: Option<Lines>,
    /// Set in a search for the newest lines.
    newest: Option<Newest>,
    /// What the next page says about the files.
    pending_page: Option<AuditPage>,
}

#[derive(Debug)]
enum Part {
    File(Segment),
    /// Why files were left out here. A search for the newest lines that ends earlier is still complete.
    Skipped(String),
}

#[derive(Debug, Default)]
struct Newest {
    /// How many lines are still wanted.
    wanted: usize,
    /// The newest matches of the current window, the oldest first.
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    has_dropped: bool,
    /// Lines before this time end the search.
    stop_before: String,
    is_last_window: bool,
}

impl Search {
    pub(crate) fn open(path: &Path, request: &AuditRequest, is_behind: bool) -> io::Result<Self> {
        let mut first_page = AuditPage::default();
        let mut parts = open_parts(path, request, &mut first_page)?;
        if is_behind {
            first_page.warnings.push(
                "this member cannot write its audit log, so the newest changes are missing. \
                 Search on a different member"
                    .to_owned(),
            );
        }

        let newest = (request.newest > 0).then(|| Newest {
            wanted: request.newest as usize,
            stop_before: crate::line::format_time(request.from_ms.saturating_sub(CLOCK_SLACK_MS)),
            ..Newest::default()
        });
        if newest.is_none() {
            parts.reverse();
        }

        Ok(Self {
            filter: Filter::new(request),
            parts: parts.into(),
            window: None,
            newest,
            pending_page: Some(first_page),
        })
    }

    /// `None` at the end. A page may have no lines. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn next_page(&mut self) -> io::Result<Option<AuditPage>> {
        if self.window.is_none() {
            self.window = self.next_window()?;
        }
        let Some(window) = &mut self.window else { return Ok(self.pending_page.take()) };
        let mut page = self.pending_page.take().unwrap_or_default();

        let mut page_bytes = 0;
        let mut read_bytes = 0;
        let mut is_window_done = false;
        let path = window.path.clone();
        while page_bytes < PAGE_BYTES && read_bytes < PAGE_READ_BYTES {
            let next = window.next().unwrap_or_else(|error| {
                page.warnings.push(format!(
                    "the rest of {} was not searched: {error}. Another member may have those entries",
                    path.display()
                ));
                None
            });
            let Some(line) = next else {
                is_window_done = true;
                break;
            };
            read_bytes += line.len();

            if let Some(newest) = &mut self.newest {
                newest.see(line, self.filter.matches(line));
            } else if self.filter.matches(line) {
                page_bytes += line.len();
                page.lines.push(line.to_vec().into());
            }
        }
        page.read_bytes = read_bytes as u64;

        if is_window_done {
            self.window = None;
            if self.newest.as_mut().is_some_and(|newest| newest.finish_window(&mut page)) {
                self.parts.clear();
            }
        }
        Ok(Some(page))
    }

    fn next_window(&mut self) -> io::Result<Option<Lines>> {
        let mut segment = loop {
            match self.parts.pop_front() {
                Some(Part::File(segment)) => break segment,
                // The search has all the lines that were asked for.
                Some(Part::Skipped(_)) if self.newest.as_ref().is_some_and(|it| it.wanted == 0) => {
                    self.pending_page.get_or_insert_default().has_older = true;
                }
                Some(Part::Skipped(reason)) => {
                    self.pending_page.get_or_insert_default().warnings.push(reason);
                }
                None => return Ok(None),
            }
        };
        let Some(end) = segment.end.filter(|_| self.newest.is_some()) else {
            return segment.all_lines().map(Some);
        };

        // The file may have been truncated since it was opened.
        let end = end.min(segment.file.metadata()?.len());
        let start = line_start(&segment.file, end.saturating_sub(WINDOW_BYTES))?;
        let window = segment.lines(start..end)?;
        if start > 0 {
            segment.end = Some(start);
            self.parts.push_front(Part::File(segment));
        }
        Ok(Some(window))
    }
}

impl Newest {
    fn see(&mut self, line: &[u8], is_match: bool) {
        self.is_last_window |= time_of(line).is_some_and(|time| time < self.stop_before.as_bytes());
        if !is_match {
            return;
        }

        self.bytes += line.len();
        self.lines.push_back(line.to_vec());
        while self.lines.len() > self.wanted
            || self.bytes > NEWEST_BYTES_MAX && self.lines.len() > 1
        {
            self.bytes -= self.lines.pop_front().map_or(0, |line| line.len());
            self.has_dropped = true;
        }
    }

    /// Moves the matches into `page`, the newest first. Returns whether the search is over.
    fn finish_window(&mut self, page: &mut AuditPage) -> bool {
        self.wanted -= self.lines.len();
        self.bytes = 0;
        page.lines.extend(self.lines.drain(..).rev().map(Into::into));

        page.has_older = self.has_dropped;
        self.has_dropped || self.is_last_window
    }
}

/// The files that may have lines of the requested period, the newest first.
fn open_parts(path: &Path, request: &AuditRequest, page: &mut AuditPage) -> io::Result<Vec<Part>> {
    let mut parts = Vec::from_iter(Segment::open(path)?.map(Part::File));
    let mut has_unreadable = false;
    let rotated = rotated(path)?;
    let modified_ms = |at: usize| {
        let since_epoch = rotated.get(at)?.modified.duration_since(UNIX_EPOCH).ok()?;
        u64::try_from(since_epoch.as_millis()).ok()
    };

    for (at, file) in rotated.iter().enumerate() {
        // A file begins when the one before it ends.
        let is_earlier = modified_ms(at).is_some_and(|end| end + CLOCK_SLACK_MS < request.from_ms);
        let is_later = request.to_ms > 0
            && modified_ms(at + 1)
                .is_some_and(|start| start > request.to_ms.saturating_add(CLOCK_SLACK_MS));
        if is_earlier || is_later {
            continue;
        }

        if parts.len() == FILES_MAX {
            parts.push(Part::Skipped(format!(
                "only the newest {FILES_MAX} files were searched. Choose a shorter period"
            )));
            break;
        }
        if file.is_readable {
            parts.extend(Segment::open(&file.path)?.map(Part::File));
        } else if !has_unreadable {
            has_unreadable = true;
            parts.push(Part::Skipped(format!(
                "{} and similar files were not searched, because gzip is the only supported \
                 compression format",
                file.path.display()
            )));
        }
    }

    // A rotation during the listing can give a file twice.
    let mut seen = BTreeSet::new();
    parts.retain(|part| match part {
        Part::File(segment) => segment.file.metadata().map_or(true, |it| seen.insert(it.ino())),
        Part::Skipped(_) => true,
    });

    let oldest_first =
        rotated.iter().rev().filter(|it| it.is_readable).map(|it| &*it.path).chain([path]);
    for path in oldest_first {
        let Some(segment) = Segment::open(path)? else { continue };
        if let Ok(Some(first)) = segment.all_lines()?.next() {
            page.begins_ms = serde_json::from_slice::<Line>(first).map_or(0, |line| line.time_ms());
            break;
        }
    }
    Ok(parts)
}
