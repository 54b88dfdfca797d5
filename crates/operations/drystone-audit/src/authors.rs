//! Finds who made a revision, by bisection: revisions never fall within a trail.

use crate::files::line_start;
use crate::line::{Line, TrailId, time_of};
use crate::segments::{Segment, rotated};
use drystone_api::activitypb::Authorship;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

/// Reading on over so many revisions costs less than another bisection.
const NEAR_REVISIONS: i64 = 50;

/// Looks in the current file, and then in ever older ones.
pub(crate) fn authors(
    path: &Path,
    id: TrailId,
    mut wanted: BTreeSet<i64>,
) -> io::Result<Vec<Authorship>> {
    let older = rotated(path)?.into_iter().filter(|it| it.is_readable).map(|it| it.path);
    let mut found = Vec::new();
    for path in std::iter::once(path.to_owned()).chain(older) {
        if wanted.is_empty() {
            break;
        }
        let Some(segment) = Segment::open(&path)? else { continue };
        let mut lines = segment.all_lines()?;
        let Some(first) = lines.next()? else { continue };

        let later = match Line::parse(first, id) {
            Some(line) => wanted.split_off(&line.revision.unwrap_or(line.after_revision + 1)),
            // The file begins with an earlier trail, so older files have nothing of this one.
            None if time_of(first).is_some() => std::mem::take(&mut wanted),
            None => wanted.clone(),
        };
        for author in find(&segment, id, later)? {
            wanted.remove(&author.revision);
            found.push(author);
        }
    }
    Ok(found)
}

fn find(segment: &Segment, id: TrailId, wanted: BTreeSet<i64>) -> io::Result<Vec<Authorship>> {
    let mut found = Vec::new();
    let mut lines = segment.all_lines()?;
    let mut line = Line { after_revision: i64::MIN, ..Line::default() };

    for revision in wanted {
        if let Some(end) = segment.end
            && line.newest_revision().saturating_add(NEAR_REVISIONS) < revision
        {
            lines = segment.lines(first_line_from(segment, end, id, revision)?..end)?;
        }
        while line.newest_revision() < revision {
            let Some(text) = lines.next()? else { return Ok(found) };
            line = Line::parse(text, id).unwrap_or(line);
        }

        if line.revision == Some(revision) {
            let time_ms = line.time_ms();
            let Line { operation, user, address, .. } = line.clone();
            found.push(Authorship { revision, time_ms, operation, user, address });
        }
    }
    Ok(found)
}

/// The offset of the first line with that revision or a later one. Lines of other trails count as earlier.
fn first_line_from(segment: &Segment, mut end: u64, id: TrailId, revision: i64) -> io::Result<u64> {
    let mut start = 0;
    while start < end {
        let middle = line_start(&segment.file, start.midpoint(end))?;
        let mut lines = segment.lines(middle..u64::MAX)?;
        // A file that was truncated meanwhile has no line here.
        let Some(text) = lines.next()? else { break };

        if Line::parse(text, id).is_some_and(|line| line.newest_revision() >= revision) {
            end = middle;
        } else {
            start = (middle + text.len() as u64).max(start + 1);
        }
    }
    Ok(end)
}
