//! From what an operator asks for to that state in a store.

use crate::choose::{self, Choice, last_good};
use crate::{Archive, Batch, Error, Listing, LogName, Object, Plan, Point, Reached, Replay};
use crate::{Settings, Target};
use drystone_types::{ClusterId, LogIndex};
use futures::{Stream, StreamExt};

/// Batches that are fetched ahead of the replay, and their bytes.
const AHEAD_MAX: u64 = 64;
const AHEAD_BYTES_MAX: u64 = 64 << 20;

impl Archive {
    /// Finds the state that `target` means among `listings`, which are [`Archive::listings`] or some
    /// of them. `now_ms` is the current time.
    ///
    /// # Errors
    /// [`Error::Refused`] with the nearest states, if that one is missing or several may be meant.
    pub async fn choose<'a>(
        &self,
        cluster: ClusterId,
        listings: &'a [Listing],
        target: Target,
        now_ms: u64,
    ) -> Result<Choice<'a>, Error> {
        match target {
            Target::Newest => choose::newest(listings, now_ms),
            Target::Time(time_ms) => self.moment(cluster, listings, time_ms, now_ms).await,
            Target::Revision(_) | Target::Index(_) => choose::numbered(listings, target, now_ms),
        }
    }

    /// Applies the batches of a plan of a [`Choice`]. `open` gives the replay on the plan's image, or
    /// on what an earlier attempt has applied up to `applied`. `progress` gets the bytes of each batch.
    /// This blocks while it applies; other tasks of the runtime fetch the next batches.
    ///
    /// # Errors
    /// [`Error::Refused`] with the last good state, if the target is not reached.
    pub async fn replay(
        &self,
        cluster: ClusterId,
        (plan, target): (&Plan, Target),
        applied: LogIndex,
        open: impl FnOnce(Settings) -> Result<Replay, Error>,
        mut progress: impl FnMut(u64),
    ) -> Result<Reached, Error> {
        let logs: Vec<_> = plan.logs.iter().filter(|log| log.name.last >= applied).collect();
        let batches = self.fetch_ahead(cluster, plan.timeline, &logs).peekable();
        let mut batches = std::pin::pin!(batches);

        // Entries must be applied with the cluster's settings, which the batches record.
        let first = batches.as_mut().peek().await.and_then(|first| first.as_ref().ok());
        let mut replay = open(first.map(|batch| batch.settings).unwrap_or_default())?;

        let reached = |replay: &Replay| match replay.reached() {
            reached if reached.time_ms > 0 => reached,
            reached => Reached { time_ms: plan.base.name.time_ms, ..reached },
        };
        let is_target = |reached: Reached| match target {
            Target::Revision(revision) => reached.revision == revision,
            Target::Index(index) => reached.index == index,
            Target::Newest | Target::Time(_) => false,
        };
        let refused = |cause: String, Reached { index, revision, time_ms }| {
            let advice = last_good(plan.timeline, Point { index, time_ms, revision });
            Error::Refused(format!("{cause}. {advice}"))
        };

        for log in &logs {
            // A corrupted batch may be applied in part, so the advice names the state before it.
            let good = reached(&replay);
            let applied = match batches.next().await.unwrap_or(Err(Error::Cancelled)) {
                Ok(batch) => replay.apply(&log.name.to_string(), &batch),
                // The batch would only have shown how long the revision was current.
                Err(error) if error.is_damage() && is_target(good) => break,
                Err(error) => Err(error),
            };
            match applied {
                Err(error) if error.is_damage() => return Err(refused(error.to_string(), good)),
                applied => applied?,
            }
            progress(log.bytes);
            if replay.is_done() {
                break;
            }
        }

        // The plan was made from object names alone. Verify where the entries really led.
        let reached = reached(&replay);
        if matches!(target, Target::Revision(revision) if revision < reached.revision) {
            let cause = "the cluster never had the requested revision: a restore or a tenant import \
                 skipped over it";
            return Err(refused(cause.to_owned(), reached));
        }
        if !is_target(reached) {
            return Err(refused(
                "replaying the archived entries does not reach the requested state".to_owned(),
                reached,
            ));
        }
        Ok(reached)
    }

    /// The batches in order. Several are on their way at once.
    pub fn fetch_ahead(
        &self,
        cluster: ClusterId,
        timeline: u64,
        logs: &[&Object<LogName>],
    ) -> impl Stream<Item = Result<Batch, Error>> {
        let largest = logs.iter().map(|log| log.bytes).max().unwrap_or_default();
        let ahead = (AHEAD_BYTES_MAX / largest.max(1)).clamp(2, AHEAD_MAX);
        let fetch = move |log: &&Object<LogName>| {
            let archive = self.clone();
            let name = log.name;
            let fetched = tokio::spawn(async move { archive.log(cluster, timeline, name).await });
            async { fetched.await.unwrap_or(Err(Error::Cancelled)) }
        };
        futures::stream::iter(logs).map(fetch).buffered(usize::try_from(ahead).unwrap_or(2))
    }
}
