//! Cheap guesses about a value, from a few of its bytes.

const SAMPLES: usize = 16;
const SAMPLE_BYTES: usize = 8;
/// A similar value lacks at most so many samples.
const MISSES_MAX: usize = 3;
/// It has the others within its length, divided by this, of their original offsets.
const SHIFT_SHARE: usize = 8;

/// 256 random bytes have about 162 different values, and text has fewer than 100.
const RANDOM_SAMPLE_BYTES: usize = 256;
const RANDOM_DISTINCT_MIN: usize = 140;

/// Samples of a value. They recognize a similar value without reading the first one again.
#[derive(Debug)]
pub(crate) struct Sketch {
    length: usize,
    samples: [[u8; SAMPLE_BYTES]; SAMPLES],
}

impl Sketch {
    pub(crate) fn of(value: &[u8]) -> Self {
        let length = value.len();
        let sample = |number| *value[offset(length, number)..].first_chunk().expect("it fits");
        Self { length, samples: std::array::from_fn(sample) }
    }

    pub(crate) fn resembles(&self, value: &[u8]) -> bool {
        let shift = self.length / SHIFT_SHARE;
        let is_missing = |number: &usize| {
            let at = offset(self.length, *number);
            let end = value.len().min(at + shift + SAMPLE_BYTES);
            memchr::memmem::find(&value[at.saturating_sub(shift)..end], &self.samples[*number])
                .is_none()
        };
        self.length.abs_diff(value.len()) <= shift
            && (0..SAMPLES).filter(is_missing).nth(MISSES_MAX).is_none()
    }
}

fn offset(length: usize, sample: usize) -> usize {
    (length - SAMPLE_BYTES) * (2 * sample + 1) / (2 * SAMPLES)
}

/// Whether a value seems to be encrypted or compressed. Such values never resemble each other.
pub(crate) fn looks_random(value: &[u8]) -> bool {
    let mut seen = [false; 256];
    for byte in value[value.len() / 2..].iter().take(RANDOM_SAMPLE_BYTES) {
        seen[usize::from(*byte)] = true;
    }
    seen.iter().filter(|is_seen| **is_seen).count() >= RANDOM_DISTINCT_MIN
}
