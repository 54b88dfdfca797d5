use super::*;

const MIB: u64 = 1 << 20;

fn deleted(start: u8, end: u8) -> Garbage {
    Garbage::deleted(vec![start], vec![end], 10 * MIB)
}

fn garbage() -> Garbage {
    Garbage::new(vec![1], vec![2], 10 * MIB, |_| true)
}

/// Runs all tasks that are ready, each job in one part, and returns the rewritten ranges.
fn run(jobs: &mut Jobs, now: Instant) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut ranges = Vec::new();
    while let Next::Run(task) = jobs.next(now) {
        match task {
            Task::Flush(job) => jobs.flushed(job, true),
            Task::Rewrite(part) => {
                jobs.rewritten(part.job, &part.end);
                ranges.push((part.first, part.end));
            }
            Task::Search(search) => jobs.searched(search, Vec::new(), None),
            Task::Merge => {}
        }
    }
    ranges
}

/// A job that has flushed.
fn begun(garbage: Garbage, now: Instant) -> Jobs {
    let mut jobs = Jobs::default();
    jobs.add_garbage(garbage);
    assert_eq!(jobs.next(now), Next::Run(Task::Flush(1)));
    jobs
}

#[test]
fn deleted_records_wait_for_older_views_only_and_for_any_time() {
    let mut jobs = Jobs::default();
    let older = jobs.add_view();
    jobs.add_garbage(deleted(1, 2));
    let _newer = jobs.add_view();
    let later = Instant::now() + Duration::from_secs(86_400);
    assert_eq!(jobs.next(later), Next::Wait);
    assert!(!jobs.is_purging(), "a compaction would wait");
    jobs.drop_view(older);
    assert_eq!(run(&mut jobs, later), [(vec![1], vec![2])]);
}

#[test]
fn any_number_of_ranges_waits_in_bounded_memory_and_none_is_lost() {
    let mut jobs = Jobs::default();
    let view = jobs.add_view();
    (0..200).for_each(|key| jobs.add_garbage(deleted(key, key + 1)));
    assert_eq!(jobs.jobs.len(), JOBS_MAX);
    jobs.drop_view(view);
    let ranges = run(&mut jobs, Instant::now());
    for key in 0..200 {
        assert!(ranges.iter().any(|(first, end)| (first[0]..end[0]).contains(&key)), "{key}");
    }
}

#[test]
fn a_purge_drops_nothing_below_a_view_and_gives_up_after_its_patience() {
    let now = Instant::now();
    let mut jobs = begun(garbage(), now);
    let Next::Run(Task::Rewrite(part)) = jobs.next(now) else { panic!() };
    jobs.add_view();
    assert!(jobs.take_garbage().is_none());
    jobs.rewritten(part.job, &[1, 0]);
    assert_eq!(jobs.next(now), Next::WaitAtMost(PATIENCE));
    assert_eq!(jobs.next(now + PATIENCE / 2), Next::WaitAtMost(PATIENCE / 2));
    assert!(jobs.is_purging());
    assert_eq!(jobs.next(now + PATIENCE), Next::Wait);
    assert!(!jobs.is_purging());
}

#[test]
fn only_the_parts_of_a_purge_get_its_garbage() {
    let now = Instant::now();
    let mut jobs = Jobs::default();
    jobs.add_garbage(deleted(5, 6));
    jobs.add_garbage(garbage());
    let mut has_garbage = Vec::new();
    while let Next::Run(task) = jobs.next(now) {
        has_garbage.push(jobs.take_garbage().is_some());
        if let Task::Rewrite(part) = task {
            jobs.rewritten(part.job, &part.end);
        }
    }
    assert_eq!(has_garbage, [false, false, false, true]);
}

#[test]
fn a_job_pauses_only_while_nobody_waits_and_it_is_ahead_of_the_writers() {
    let now = Instant::now();
    let is_urgent_after = |change: fn(&mut Jobs)| {
        let mut jobs = begun(garbage(), now);
        jobs.count_read(4 * MIB);
        jobs.count_written(MIB);
        change(&mut jobs);
        jobs.is_urgent(now)
    };
    assert!(!is_urgent_after(|_| ()));
    assert!(is_urgent_after(|jobs| jobs.count_written(1)));
    assert!(is_urgent_after(Jobs::hurry_purge));
    assert!(is_urgent_after(|jobs| jobs.add_defragmentation(0)));
    assert!(is_urgent_after(Jobs::close));
    assert!(begun(garbage(), now).is_urgent(now + PACED_MAX));
}

#[test]
fn writers_are_slowed_down_for_a_slow_disk_but_not_for_a_slow_reader() {
    let now = Instant::now();
    let mut jobs = begun(garbage(), now);
    jobs.count_written(WRITTEN_BYTES_MAX);
    assert!(!jobs.is_behind());
    jobs.count_written(1);
    assert!(jobs.is_behind());
    run(&mut jobs, now);
    assert!(!jobs.is_behind());

    let view = jobs.add_view();
    jobs.add_garbage(deleted(1, 2));
    jobs.count_written(10 * WRITTEN_BYTES_MAX);
    assert!(!jobs.is_behind());
    jobs.drop_view(view);
    assert!(matches!(jobs.next(now), Next::Run(Task::Flush(_))));
    assert!(!jobs.is_behind());
}

#[test]
fn a_defragmentation_ends_after_the_earlier_jobs_its_search_and_what_that_finds() {
    let now = Instant::now();
    let mut jobs = Jobs::default();
    let view = jobs.add_view();
    jobs.add_garbage(deleted(1, 2));
    jobs.add_defragmentation(100 * MIB);
    assert_eq!(jobs.next(now), Next::Wait);
    jobs.drop_view(view);
    assert_eq!(jobs.next(now), Next::Run(Task::Flush(2)));
    let Next::Run(Task::Rewrite(part)) = jobs.next(now) else { panic!() };
    jobs.rewritten(part.job, &part.end);

    jobs.add_garbage(deleted(3, 4));
    jobs.count_written(MIB);
    let Next::Run(Task::Search(search)) = jobs.next(now) else { panic!() };
    assert!(jobs.is_defragmenting());
    assert_eq!((search.waste_bytes_min(), jobs.accounted_bytes(search)), (5 * MIB, 111 * MIB));
    jobs.searched(search, vec![Waste { family: Table::Key.name(), bytes: 6 * MIB }], None);
    assert!(jobs.is_defragmenting());
    assert_eq!(run(&mut jobs, now), [(vec![3], vec![4]), (vec![], vec![u8::MAX])]);
    assert!(!jobs.is_defragmenting());
}
