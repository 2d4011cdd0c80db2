//! [`Cells`]: compact storage for byte strings of any length.
//!
//! One allocation per key would waste space on rounding, a pointer and a length, and deletes would fragment the heap.
//! Instead, pieces of similar length share pages. Each piece starts with the number of its owner. When a piece is
//! removed, the last piece of the same size class moves into the gap, and the caller updates that piece's owner.

/// The size of the owner number that precedes each piece.
const OWNER: usize = 4;
/// The maximum size of a page, just below a power of two. Allocators add a few bytes and round up to their next size
/// class, which would waste up to a quarter. With huge pages, that waste is resident too.
pub(super) const PAGE: usize = if cfg!(test) { 1 << 10 } else { (256 << 10) - 64 };
/// Up to this size, a cell is at most three bytes larger than its piece.
const FINE: usize = 256;
const FINE_ROWS: usize = FINE / 4;
/// The number of size classes per doubling above `FINE`. A cell wastes less than 2%, and each class in use wastes part
/// of one page.
const STEPS: usize = 64;
/// Larger pieces have an allocation each.
const LARGEST: usize = 2 * 1024;

/// Pieces of memory with their owners.
#[derive(Debug, Default)]
pub(super) struct Cells {
    rows: Vec<Row>,
    large: Vec<Box<[u8]>>,
}

/// Cells of one length.
#[derive(Debug)]
struct Row {
    bytes: usize,
    /// Cells of a page.
    cells: u32,
    /// The number of cells in use.
    len: usize,
    /// All but the last are full; none is empty.
    pages: Vec<Vec<u8>>,
}

/// Returns the row for cells of this size, or `None` if they need their own allocation.
fn row_of(bytes: usize) -> Option<usize> {
    if bytes <= FINE {
        return Some(bytes.div_ceil(4));
    }
    // Every access to a cell passes here, so this shifts instead of dividing. For 300 bytes, the steps are 2^2 bytes
    // wide, and the cell is the 11th after 256 bytes.
    let doublings = (bytes - 1).ilog2() - FINE.ilog2();
    let step = ((bytes - 1) >> (doublings + (FINE / STEPS).ilog2())) - STEPS + 1;
    (bytes <= LARGEST).then_some(FINE_ROWS + doublings as usize * STEPS + step)
}

/// The length of the cells of a row.
fn bytes_of(row: usize) -> usize {
    let Some(beyond) = row.checked_sub(FINE_ROWS + 1) else { return row * 4 };
    let doubling = FINE << (beyond / STEPS);
    doubling + (beyond % STEPS + 1) * doubling / STEPS
}

impl Cells {
    /// Whether pieces of both lengths have the same cells.
    pub(super) fn are_alike(one: usize, other: usize) -> bool {
        one == other || row_of(one + OWNER).is_some_and(|row| Some(row) == row_of(other + OWNER))
    }

    /// Stores a piece that is given in three parts, and returns its place.
    pub(super) fn put(&mut self, owner: u32, parts: [&[u8]; 3]) -> u32 {
        let bytes = OWNER + parts.iter().map(|part| part.len()).sum::<usize>();
        let place = match row_of(bytes) {
            Some(row) => {
                if self.rows.len() <= row {
                    self.rows.extend((self.rows.len()..=row).map(Row::new));
                }
                self.rows[row].put(owner, parts)
            }
            None => {
                let [a, b, c] = parts;
                self.large.push([&owner.to_le_bytes(), a, b, c].concat().into_boxed_slice());
                self.large.len() - 1
            }
        };
        u32::try_from(place).expect("no more cells than owners")
    }

    /// Returns the piece of length `bytes` at `place`.
    pub(super) fn get(&self, place: u32, bytes: usize) -> &[u8] {
        let cell = match row_of(bytes + OWNER) {
            Some(row) => self.rows[row].get(place as usize),
            None => &self.large[place as usize],
        };
        &cell[OWNER..][..bytes]
    }

    /// Writes another piece, in three parts, over one whose cell is [alike](Self::are_alike).
    pub(super) fn set(&mut self, place: u32, parts: [&[u8]; 3]) {
        let bytes = parts.iter().map(|part| part.len()).sum::<usize>();
        let cell = match row_of(bytes + OWNER) {
            Some(row) => self.rows[row].get_mut(place as usize),
            None => &mut self.large[place as usize],
        };
        let mut rest = &mut cell[OWNER..];
        for part in parts {
            let (here, behind) = rest.split_at_mut(part.len());
            here.copy_from_slice(part);
            rest = behind;
        }
    }

    /// Removes the piece of length `bytes` at `place`. Returns the owner of the piece that moved there, if any.
    pub(super) fn remove(&mut self, place: u32, bytes: usize) -> Option<u32> {
        let place = place as usize;
        let moved = match row_of(bytes + OWNER) {
            Some(row) => self.rows[row].remove(place).then(|| self.rows[row].get(place)),
            None => {
                self.large.swap_remove(place);
                if self.large.len() < self.large.capacity() / 4 {
                    self.large.shrink_to(self.large.len() * 2);
                }
                self.large.get(place).map(|cell| &cell[..])
            }
        };
        moved.and_then(|cell| cell.first_chunk()).map(|owner| u32::from_le_bytes(*owner))
    }
}

impl Row {
    fn new(row: usize) -> Self {
        let bytes = bytes_of(row);
        let cells = u32::try_from(PAGE / bytes.max(1)).expect("a page is small");
        Self { bytes, cells: cells.max(1), len: 0, pages: Vec::new() }
    }

    /// The page of a cell, and where it begins there.
    fn place(&self, at: usize) -> (usize, usize) {
        // A 32-bit division takes half as long as a 64-bit one.
        let at = u32::try_from(at).expect("no more cells than owners");
        ((at / self.cells) as usize, (at % self.cells) as usize * self.bytes)
    }

    fn get(&self, at: usize) -> &[u8] {
        let (page, begin) = self.place(at);
        &self.pages[page][begin..][..self.bytes]
    }

    fn get_mut(&mut self, at: usize) -> &mut [u8] {
        let (page, begin) = self.place(at);
        &mut self.pages[page][begin..][..self.bytes]
    }

    fn put(&mut self, owner: u32, parts: [&[u8]; 3]) -> usize {
        let (at, full) = (self.len, self.bytes * self.cells as usize);
        self.len += 1;
        if self.pages.last().is_none_or(|last| last.len() == full) {
            // Most trees are small: the first page grows with them.
            let room = if self.pages.is_empty() { 0 } else { full };
            self.pages.push(Vec::with_capacity(room));
        }
        let page = self.pages.last_mut().expect("there is one with room");
        let end = page.len() + self.bytes;
        page.extend_from_slice(&owner.to_le_bytes());
        parts.iter().for_each(|part| page.extend_from_slice(part));
        page.resize(end, 0);
        at
    }

    /// Removes a cell. Returns whether the last cell moved into its place.
    fn remove(&mut self, at: usize) -> bool {
        self.len -= 1;
        let last = self.len;
        let ((page, begin), (last_page, last_begin)) = (self.place(at), self.place(last));
        let bytes = self.bytes;
        let (before, rest) = self.pages.split_at_mut(last_page);
        if let Some(page) = before.get_mut(page) {
            page[begin..begin + bytes].copy_from_slice(&rest[0][last_begin..]);
        } else {
            rest[0].copy_within(last_begin.., begin);
        }
        rest[0].truncate(last_begin);
        if last_begin == 0 {
            self.pages.pop();
        } else if last_page == 0 && last_begin < rest[0].capacity() / 4 {
            rest[0].shrink_to(last_begin * 2);
        }
        at != last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn every_length_has_a_cell_that_is_hardly_longer() {
        for bytes in 1..=LARGEST {
            let cell = bytes_of(row_of(bytes).expect("it is small"));
            assert!(cell >= bytes && cell - bytes <= 3.max(bytes / 64), "{cell} for {bytes}");
        }
        assert_eq!(row_of(LARGEST + 1), None);
    }

    #[test]
    fn pieces_stay_what_they_were_and_without_holes_whatever_is_put_set_and_removed() {
        for seed in 0..20 {
            let (random, mut cells) = (Random::from_seed(seed), Cells::default());
            // Of each owner where its piece lies, and what it is.
            let mut model: Vec<Option<(u32, Vec<u8>)>> = vec![None; 300];
            let piece = || {
                let bytes = random.below([10, 200, 3_000][random.below(3) as usize]);
                (0..bytes).map(|_| random.below(256) as u8).collect::<Vec<u8>>()
            };
            for step in 0..6_000 {
                let (owner, fresh) = (random.below(300) as usize, piece());
                let cut = random.below(fresh.len() as u64 + 1) as usize;
                let parts = [&fresh[..cut], &fresh[cut..], &[]];
                // Fewer towards the end.
                let goes = random.below(6_000) < step;
                match &mut model[owner] {
                    none @ None if !goes => *none = Some((cells.put(owner as u32, parts), fresh)),
                    Some((place, old)) if !goes && Cells::are_alike(old.len(), fresh.len()) => {
                        cells.set(*place, parts);
                        *old = fresh;
                    }
                    Some(_) => {
                        let (place, old) = model[owner].take().expect("it is there");
                        if let Some(moved) = cells.remove(place, old.len()) {
                            model[moved as usize].as_mut().expect("it has a piece").0 = place;
                        }
                    }
                    None => {}
                }
                if step % 97 == 0 {
                    for (place, piece) in model.iter().flatten() {
                        assert_eq!(cells.get(*place, piece.len()), piece, "seed {seed}, step {step}");
                    }
                }
            }
            let pieces = model.iter().flatten().count();
            let stored = |row: &Row| row.pages.iter().map(|page| page.len() / row.bytes).sum::<usize>();
            let kept = cells.rows.iter().map(stored).sum::<usize>() + cells.large.len();
            assert_eq!(kept, pieces, "seed {seed}");
        }
    }
}
