//! Lists of candidates for dense rows in float16: `wgsl/scan.wgsl` with its tiles, and `wgsl/select.wgsl`.
//!
//! Each row that asks has a [`State`] with a need, and a list. A scan multiplies rows with columns, and appends each
//! partner whose product and offset together reach the need. [`RAISE_NEED`] runs between scans, and [`GATHER`] at the end.
//!
//! Rows are stored at *places*, in blocks of 16 rows and 16 components; see [`half_at`]. A table has whole tiles.

use bytemuck::{Pod, Zeroable};

use crate::{Binding, Entry, Shader, compose};

/// Rows of each side of the tile that a workgroup multiplies.
pub const TILE: usize = 128;
/// Rows and components of a block.
pub const BLOCK: usize = 16;
/// The offset of a place without a row, which no list takes.
pub const NEVER: f32 = -3e38;
/// The need of a list that takes nothing.
pub const UNREACHABLE: f32 = 3e38;
/// The most tiles of one buffer of rows, and of a whole scattered table. Their product fits in a `u32`.
pub const MAX_BUFFER_TILES: usize = 1 << 12;
/// See [`MAX_BUFFER_TILES`].
pub const MAX_TABLE_TILES: usize = 1 << 20;
/// Bytes of workgroup memory that a scan with matrices takes.
pub const MATRIX_SHARED_BYTES: u32 = 20 << 10;

/// The index of a component among the float16 values of a table whose rows have so many blocks.
#[must_use]
pub const fn half_at(place: usize, component: usize, blocks: usize) -> usize {
    ((place / BLOCK * blocks + component / BLOCK) * BLOCK + place % BLOCK) * BLOCK + component % BLOCK
}

/// Which row is at which place of a buffer.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Pod, Zeroable)]
pub struct Order {
    /// Tiles of the whole table. Each has every `tiles`-th row.
    pub tiles: u32,
    /// How far the rows of one tile are from those of the tile before, modulo `tiles`; 0 if rows are not scattered.
    pub stride: u32,
    /// The row at the first place.
    pub phase: u32,
}

impl Order {
    /// The row at a place. It is beyond the table if the place is padding.
    #[must_use]
    pub const fn row_at(self, place: usize) -> usize {
        const SLOT_STRIDE: usize = 79;

        if self.stride == 0 {
            return self.phase as usize + place;
        }
        let slot = place % TILE * SLOT_STRIDE % TILE;
        let tiles = self.tiles as usize;
        slot * tiles + (self.phase as usize + place / TILE * self.stride as usize) % tiles
    }
}

/// The rows or the columns of a scan.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Pod, Zeroable)]
pub struct Side {
    /// The first place in the buffer.
    pub first: u32,
    /// The place after the last.
    pub end: u32,
    /// What is added to a place, with wrapping, to give the number of its state.
    pub first_state: u32,
    /// The same for the number of its list.
    pub first_list: u32,
    /// The rows at the places.
    pub order: Order,
    /// Padding.
    pub unused: u32,
}

/// Parameters of a scan.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Pod, Zeroable)]
pub struct ScanJob {
    /// The rows, which have lists.
    pub left: Side,
    /// The columns.
    pub right: Side,
    /// Blocks of a row.
    pub blocks: u32,
    /// Candidates that a list can hold.
    pub room: u32,
    /// Whether the columns have lists too, so that each product serves two rows.
    pub is_mirrored: u32,
    /// Whether only the partners whose bit is set in `allowed` are listed.
    pub is_filtered: u32,
    /// The bits of a product that count: all, or all but the sign.
    pub product_mask: u32,
    /// The state in whose `count` the finished tiles are counted.
    pub tally: u32,
    /// Padding.
    pub unused: [u32; 2],
}

/// Parameters of [`RAISE_NEED`] and [`GATHER`], which have a workgroup for each list.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Pod, Zeroable)]
pub struct SelectJob {
    /// The state of the first list.
    pub first_state: u32,
    /// Candidates that a list can hold.
    pub room: u32,
    /// How many partners are wanted: from 1 to `room`.
    pub k: u32,
    /// A list that was offered more candidates than these gives up, and its need becomes [`UNREACHABLE`].
    pub crowd: u32,
}

/// What turns a product into bounds on a key.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Pod, Zeroable)]
pub struct Terms {
    /// The product plus the offsets of both rows is at least the key.
    pub offset: f32,
    /// That sum less the widths of both rows is at most the key.
    pub width: f32,
}

/// What a list has beside its candidates.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Pod, Zeroable)]
pub struct State {
    /// Those of its own row.
    pub terms: Terms,
    /// The least [`Candidate::upper`] that is listed.
    pub need: f32,
    /// The candidates, including those for which there was no room.
    pub count: u32,
    /// Lower rows are not listed.
    pub first_partner: u32,
    /// 1 once a selection has found that candidates were lost.
    pub has_overflowed: u32,
}

/// An entry of a list.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Pod, Zeroable)]
pub struct Candidate {
    /// The partner.
    pub row: u32,
    /// The product plus the partner's offset.
    pub upper: f32,
    /// The partner's width.
    pub width: f32,
}

/// What [`GATHER`] says of a list.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Pod, Zeroable)]
pub struct Head {
    /// The position of its first candidate.
    pub start: u32,
    /// Its candidates. If they are more than its room, none was copied.
    pub count: u32,
    /// Its last need.
    pub need: f32,
    /// See [`expected_checksum`](Self::expected_checksum).
    pub checksum: u32,
}

impl Head {
    /// The checksum of the list of this state, given the candidates that were copied.
    #[must_use]
    pub fn expected_checksum(&self, state: u32, candidates: &[Candidate]) -> u32 {
        let of_candidate = |&Candidate { row, upper, width }: &Candidate| {
            [row.wrapping_mul(0x9e37_79b1), upper.to_bits().wrapping_mul(3), width.to_bits()]
        };
        let own = [self.count, self.need.to_bits(), state, 1];
        candidates.iter().flat_map(of_candidate).chain(own).fold(0, u32::wrapping_add)
    }
}

/// A tile of rows (x) against a tile of columns (y), with plain multiply-adds.
pub const PLAIN_SCAN: Entry = Entry { name: "scan", workgroup: [256, 1, 1] };
/// The same with a time that grows with the number of rows in the tile.
pub const SCAN_FEW: Entry = Entry { name: "scan_few", workgroup: [128, 1, 1] };
/// The same on the matrix units.
pub const MATRIX_SCAN: Entry = Entry { name: "scan", workgroup: [128, 1, 1] };
/// Raises the need of a list (x).
pub const RAISE_NEED: Entry = Entry { name: "raise_need", workgroup: [64, 1, 1] };
/// Copies a list (x) for the host.
pub const GATHER: Entry = Entry { name: "gather", workgroup: [64, 1, 1] };

/// The buffers of a scan that reads rows as an array of `T`.
const fn scan_bindings<T>() -> [Binding; 8] {
    [
        Binding::uniform::<ScanJob>("job"),
        Binding::read::<T>("left_rows"),
        Binding::read::<T>("right_rows"),
        Binding::read::<Terms>("right_terms"),
        Binding::read::<u32>("allowed"),
        Binding::write::<State>("states"),
        Binding::write::<Candidate>("left_lists"),
        Binding::write::<Candidate>("right_lists"),
    ]
}

/// The scans that every device can run.
pub const PLAIN: Shader = Shader {
    name: "plain_scan",
    source: compose!("lists", "scan", "plain_scan"),
    entries: &[PLAIN_SCAN, SCAN_FEW],
    bindings: &scan_bindings::<[u32; 4]>(),
};

/// A scan that needs cooperative matrices of float16 with f32 sums.
#[derive(Debug, Clone, Copy)]
pub struct MatrixShader {
    /// The shader.
    pub shader: Shader,
    /// The side of its matrices.
    pub side: u32,
    /// The fewest invocations that a subgroup may have.
    pub min_lanes: u32,
}

/// The scans on the matrix units, the preferred one first.
pub const MATRICES: [MatrixShader; 2] = [
    MatrixShader {
        shader: Shader {
            name: "matrices_16",
            source: compose!("matrix_scan", "lists", "scan", "matrices_16"),
            entries: &[MATRIX_SCAN],
            bindings: &scan_bindings::<u16>(),
        },
        side: 16,
        min_lanes: 32,
    },
    MatrixShader {
        shader: Shader {
            name: "matrices_8",
            source: compose!("matrix_scan", "lists", "scan", "matrices_8"),
            entries: &[MATRIX_SCAN],
            bindings: &scan_bindings::<u16>(),
        },
        side: 8,
        min_lanes: 8,
    },
];

/// What happens to the lists between and after the scans.
pub const SELECT: Shader = Shader {
    name: "select",
    source: compose!("lists", "select"),
    entries: &[RAISE_NEED, GATHER],
    bindings: &[
        Binding::uniform::<SelectJob>("job"),
        Binding::write::<State>("states"),
        Binding::write::<Candidate>("lists"),
        Binding::write::<u32>("total"),
        Binding::write::<Head>("heads"),
        Binding::write::<Candidate>("gathered"),
    ],
};
