//! Gathers the links of each row into one record, and writes these in segments of ascending rows.
//!
//! A row without a record is kept, and the ordered pass never sees it.

use std::io;

use bytemuck::{Pod, Zeroable};

use super::disk::{Scratch, SetReader};
use super::error::SetError;
use super::job::{Job, share};
use super::links::{Link, Links};
use super::signature::Signature;
use super::sort::{Run, for_each_run};
use crate::scratch::Segment;

const HEADER_WORDS: usize = size_of::<Header>() / size_of::<u32>();
const PARTNER_WORDS: usize = size_of::<Partner>() / size_of::<u32>();

/// Begins a record, and gives the lengths of the three lists that follow.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Header {
    row: u32,
    size: u32,
    signature: Signature,
    core: u32,
    rest: u32,
    partners: u32,
}

/// An earlier row that is linked directly.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Partner {
    pub row: u32,
    pub size: u32,
    /// The columns that both prefixes have and that are not indexed.
    pub links: u32,
}

/// A row that may be dropped, or that later rows must find in the index.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub row: u32,
    pub size: u32,
    pub signature: Signature,
    /// The indexed columns of its core.
    pub core: &'a [u32],
    /// The other indexed columns of its prefix.
    pub rest: &'a [u32],
    /// Ascending by row.
    pub partners: &'a [Partner],
}

impl<'a> Candidate<'a> {
    /// The records in the words of a segment.
    pub(super) fn all_in(mut words: &'a [u32]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let header: Header = bytemuck::cast_slice(words.split_off(..HEADER_WORDS)?)[0];
            Some(Self {
                row: header.row,
                size: header.size,
                signature: header.signature,
                core: words.split_off(..header.core as usize)?,
                rest: words.split_off(..header.rest as usize)?,
                partners: bytemuck::cast_slice(words.split_off(..PARTNER_WORDS * header.partners as usize)?),
            })
        })
    }

    pub(super) fn indexed_columns(&self) -> impl Iterator<Item = u32> + use<'a> {
        self.core.iter().chain(self.rest).copied()
    }

    pub(super) const fn has_indexed_columns(&self) -> bool {
        !self.core.is_empty() || !self.rest.is_empty()
    }
}

/// What the index would hold if all rows were kept.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct IndexDemand {
    pub rows: u64,
    pub columns: u64,
    pub postings: u64,
}

pub(super) struct Candidates {
    pub file: Scratch,
    /// Ascending by row.
    pub segments: Vec<Segment>,
    pub demand: IndexDemand,
}

pub(super) fn from_links(job: &Job<'_>, links: Links) -> Result<Candidates, SetError> {
    let file = job.sets.new_scratch()?;
    let mut workers = job.workers(|| Worker {
        job,
        file: &file,
        reader: SetReader::sequential(&job.sets),
        columns: Vec::new(),
        words: Vec::with_capacity(2 * job.limits.segment_words),
        segments: Vec::new(),
        demand: IndexDemand::default(),
    });
    for_each_run(job, links.partitions, share::CANDIDATES, &mut workers, &Worker::write_run)?;

    let demand = IndexDemand {
        rows: workers.iter().map(|worker| worker.demand.rows).sum(),
        columns: links.indexed_columns,
        postings: workers.iter().map(|worker| worker.demand.postings).sum(),
    };
    let mut segments: Vec<_> = workers.into_iter().flat_map(|worker| worker.segments).collect();
    segments.sort_unstable_by_key(|segment| segment.first_row);
    Ok(Candidates { file, segments, demand })
}

struct Worker<'a> {
    job: &'a Job<'a>,
    file: &'a Scratch,
    reader: SetReader<'a>,
    columns: Vec<u32>,
    /// The segment that is being filled.
    words: Vec<u32>,
    segments: Vec<Segment>,
    demand: IndexDemand,
}

impl Worker<'_> {
    fn write_run(&mut self, run: Run<'_, Link>) -> io::Result<()> {
        for links in run.records.chunk_by_mut(|a, b| a.row == b.row) {
            self.add_record(links)?;
            if self.words.len() >= self.job.limits.segment_words {
                self.end_segment()?;
            }
        }
        self.end_segment()
    }

    fn add_record(&mut self, links: &mut [Link]) -> io::Result<()> {
        let row = links[0].row;
        let location = self.reader.locate(row)?;
        let size = location.size;

        let start = self.words.len();
        self.words.extend([0; HEADER_WORDS]);
        let core = self.add_columns(links, Link::CORE);
        let rest = self.add_columns(links, Link::REST);
        let indexed = core + rest;
        let partners = self.add_partners(direct_links(links), size, indexed);
        if indexed == 0 && partners == 0 {
            self.words.truncate(start);
            return Ok(());
        }

        let mut header = Header { row, size, signature: Signature::default(), core, rest, partners };
        if indexed > 0 && size <= Signature::MAX_SIZE {
            self.reader.read_columns(location, &mut self.columns)?;
            header.signature = Signature::new(&self.columns);
        }
        self.words[start..][..HEADER_WORDS].copy_from_slice(bytemuck::cast_slice(&[header]));

        self.demand.rows += u64::from(indexed > 0);
        self.demand.postings += u64::from(indexed);
        Ok(())
    }

    /// Adds the columns with this tag, without a branch, and counts them.
    fn add_columns(&mut self, links: &[Link], tag: u32) -> u32 {
        let start = self.words.len();
        self.words.resize(start + links.len(), 0);

        let columns = &mut self.words[start..];
        let mut count = 0;
        for link in links {
            columns[count] = link.target;
            count += usize::from(link.tag == tag);
        }
        self.words.truncate(start + count);
        count as u32
    }

    /// Adds the partners that could be a pair if they had all the row's indexed columns too, and counts them.
    fn add_partners(&mut self, links: &mut [Link], size: u32, indexed: u32) -> u32 {
        let jaccard = self.job.jaccard;
        let shape = jaccard.shape(size);
        links.sort_unstable_by_key(|link| link.target);

        let mut count = 0;
        for links in links.chunk_by(|a, b| a.target == b.target) {
            let partner = Partner { row: links[0].target, size: links[0].tag, links: links.len() as u32 };
            if jaccard.prefixes_allow(partner.links + indexed, shape, jaccard.shape(partner.size)) {
                self.words.extend_from_slice(bytemuck::cast_slice(&[partner]));
                count += 1;
            }
        }
        count
    }

    fn end_segment(&mut self) -> io::Result<()> {
        if let Some(first) = Candidate::all_in(&self.words).next() {
            self.segments.push(self.file.append_segment(first.row, &self.words)?);
        }
        self.words.clear();
        self.words.shrink_to(2 * self.job.limits.segment_words);
        Ok(())
    }
}

/// Moves the links to other rows to the front, over those to the index.
fn direct_links(links: &mut [Link]) -> &mut [Link] {
    let mut count = 0;
    for place in 0..links.len() {
        let link = links[place];
        links[count] = link;
        count += usize::from(link.tag < Link::REST);
    }
    &mut links[..count]
}
