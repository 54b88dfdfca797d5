//! Buffers that the connections of a thread use in turn. So an idle connection holds none, and a busy
//! one finds them in the processor's cache.

use std::cell::RefCell;

/// A buffer that has grown beyond this is freed.
const SPARE_BYTES_MAX: usize = 288 << 10;

thread_local! {
    /// For input and for output.
    static SPARE: RefCell<[Vec<u8>; 2]> = RefCell::default();
}

/// Gives the thread's buffers to a connection, where it has none.
pub(super) fn borrow(buffers: [&mut Vec<u8>; 2]) {
    SPARE.with_borrow_mut(|spare| {
        for (buffer, spare) in buffers.into_iter().zip(spare) {
            if buffer.capacity() == 0 {
                std::mem::swap(buffer, spare);
            }
        }
    });
}

/// Takes the buffers of a connection unless they are mostly full, and leaves it a copy of what they contain.
pub(super) fn give_back(buffers: [&mut Vec<u8>; 2]) {
    SPARE.with_borrow_mut(|spare| {
        for (own, spare) in buffers.into_iter().zip(spare) {
            if own.len() > own.capacity() / 2 {
                continue;
            }
            let mut buffer = std::mem::replace(own, own.to_vec());
            buffer.clear();
            if (spare.capacity()..=SPARE_BYTES_MAX).contains(&buffer.capacity()) {
                *spare = buffer;
            }
        }
    });
}
