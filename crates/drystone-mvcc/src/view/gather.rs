//! Selects the rows of an answer without holding the whole range in memory when there is a limit.

use super::page::GROUP_PAIRS;
use super::{Row, View, passes, sort};
use crate::error::{Error, OpError};
use crate::request::{RangeQuery, SortTarget};
use crate::values::FETCH_KEYS_MAX;
use std::ops::ControlFlow;

/// How far a range is read, and how much of it is kept.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Pairs that are read, in key order, before filtering and sorting.
    pub(super) cut: usize,
    /// The most rows that the answer can contain after filtering and sorting.
    pub(super) keep: usize,
    /// `None` when rows are not sorted, else whether they are descending.
    pub(super) order: Option<bool>,
    /// The most memory that the kept rows may take.
    pub(super) bytes_max: usize,
}

/// How many pairs of the range were examined.
#[derive(Clone, Copy, Debug)]
pub(super) enum Seen {
    /// All pairs of the range.
    All(usize),
    /// So many, and there may be more.
    Some(usize),
    /// The rows do not fit into memory.
    TooMany,
}

/// The rows of a query, filtered and sorted, with no more than `2 * bounds.keep` of them in memory
/// at any time besides those of one batch.
pub(super) fn rows<'a>(
    view: &View<'a>,
    query: &RangeQuery,
    at: i64,
    bounds: Bounds,
) -> Result<(Vec<Row<'a>>, Seen), OpError> {
    let by_value = bounds.order.is_some() && query.sort_target == SortTarget::Value;
    let batch_max = if by_value { GROUP_PAIRS } else { FETCH_KEYS_MAX };
    let mut gathered =
        Gathered { view, query, at, bounds, rows: Vec::new(), bytes: 0, batch: Vec::new() };
    let mut seen = 0;
    let mut stopped = false;
    let mut failure = None;
    view.each(&query.range, at == view.revision, &mut |key, entry| {
        let Some(row) = Row::new(key, entry, at) else { return ControlFlow::Continue(()) };
        gathered.batch.push(row);
        seen += 1;
        stopped = seen >= bounds.cut;
        if !stopped && gathered.batch.len() >= batch_max {
            match gathered.take_in() {
                Ok(enough) => stopped = enough || gathered.bytes > bounds.bytes_max,
                Err(error) => {
                    failure = Some(error);
                    stopped = true;
                }
            }
        }
        if stopped { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    if let Some(error) = failure {
        return Err(error);
    }
    gathered.take_in()?;
    if gathered.bytes > bounds.bytes_max {
        return Ok((Vec::new(), Seen::TooMany));
    }
    gathered.sort()?;
    let seen = if stopped { Seen::Some(seen) } else { Seen::All(seen) };
    Ok((gathered.rows, seen))
}

struct Gathered<'v, 'a> {
    view: &'v View<'a>,
    query: &'v RangeQuery,
    at: i64,
    bounds: Bounds,
    rows: Vec<Row<'a>>,
    /// The memory of `rows`.
    bytes: usize,
    /// Rows that are neither filtered nor sorted.
    batch: Vec<Row<'a>>,
}

impl Gathered<'_, '_> {
    /// Filters the batch and keeps the rows that can be part of the answer; true when no later row
    /// can.
    fn take_in(&mut self) -> Result<bool, OpError> {
        let order = self.bounds.order;
        self.view.complete(&mut self.batch, self.query, order.is_some(), self.at)?;
        let filters = self.query.filters();
        let passing = |row: &Row<'_>| !filters || passes(self.query, row.numbers());
        self.rows
            .extend(self.batch.drain(..).filter(passing).inspect(|row| self.bytes += row.bytes()));
        let keep = self.bounds.keep;
        if order.is_none() {
            self.truncate();
            return Ok(self.rows.len() >= keep);
        }
        // Sort only when twice the needed rows are collected, because sorting each batch would be
        // slow.
        if self.rows.len() / 2 >= keep {
            self.sort()?;
            self.truncate();
        }
        Ok(false)
    }

    fn truncate(&mut self) {
        let keep = self.bounds.keep.min(self.rows.len());
        self.bytes -= self.rows.drain(keep..).map(|row| row.bytes()).sum::<usize>();
    }

    /// Sorts the kept rows. Equal rows stay in key order: earlier ones come first.
    fn sort(&mut self) -> Result<(), Error> {
        match self.bounds.order {
            Some(descend) => sort(&mut self.rows, self.query.sort_target, descend),
            None => Ok(()),
        }
    }
}
