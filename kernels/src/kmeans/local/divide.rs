//! Divides some points into a few parts, by k-means on a sample.

use rayon::prelude::*;

use super::centroids::Centroids;
use super::hartigan::ClusterSize;
use super::points::CodedPoints;
use super::scan::{Batch, Candidates, Choice, NOT_LISTED, Offer, Scanner};
use super::sum::Sum;
use crate::coding::canonical::Encoder;
use crate::platform::aligned::AlignedBuf;
use crate::types::helpers::seed::Seed;

const SAMPLE_PER_PART: usize = 64;
const SAMPLE_ROUNDS: usize = 4;
const TASK_POINTS: usize = 4_096;

/// The part of each member, and its cost there. There are at least as many members as parts, but parts may stay empty.
pub(super) fn divide(
    points: &CodedPoints<'_>,
    members: &[u32],
    parts: usize,
    seed: Seed,
) -> AlignedBuf<Offer> {
    let drawn = seed.part(0).sample(members.len(), SAMPLE_PER_PART * parts);
    let mut sample = Sample::new(points, drawn.map(|at| members[at]).collect(), parts, seed.part(1));
    for _ in 0..SAMPLE_ROUNDS {
        if !sample.reassign() {
            break;
        }
        sample.update_centroids();
    }

    let mut offers = AlignedBuf::zeroed(members.len());
    if sample.members.len() == members.len() {
        let batch = Batch { points: members, own: &sample.labels, next: None };
        write_best(sample.scanner.scan(points, batch, &sample.candidates), &mut offers);
        return offers;
    }

    sample.centroids.sizes.fill(ClusterSize::IMMOVABLE);
    sample.load_candidates();

    let tasks = members.par_chunks(TASK_POINTS).zip(offers.par_chunks_mut(TASK_POINTS));
    tasks.for_each_init(Scanner::default, |scanner, (members, offers)| {
        if points.cancellation.is_cancelled() {
            return;
        }
        let batch = Batch { points: members, own: &[], next: Some(&[]) };
        write_best(scanner.scan(points, batch, &sample.candidates), offers);
    });
    offers
}

fn write_best(choices: &[Choice], offers: &mut [Offer]) {
    for (offer, choice) in offers.iter_mut().zip(choices) {
        *offer = choice.best;
    }
}

/// A sample and its clusters.
struct Sample<'a> {
    points: &'a CodedPoints<'a>,
    members: Vec<u32>,
    labels: Vec<u32>,
    sums: Vec<Sum>,
    has_changed: Vec<bool>,
    centroids: Centroids,
    candidates: Candidates,
    encoder: Encoder,
    scanner: Scanner,
}

impl<'a> Sample<'a> {
    /// Starts each part with one random member.
    fn new(points: &'a CodedPoints<'a>, members: Vec<u32>, parts: usize, seed: Seed) -> Self {
        points.codes.prefetch(&members);
        let mut labels = vec![NOT_LISTED; members.len()];
        let mut sums = Vec::with_capacity(parts);
        for (part, at) in (0..).zip(seed.sample(members.len(), parts)) {
            labels[at] = part;
            sums.push(Sum::of(points, &[members[at]]));
        }

        let mut sample = Self {
            points,
            members,
            labels,
            sums,
            has_changed: vec![true; parts],
            centroids: Centroids::zeroed(parts, points.dim()),
            candidates: Candidates::default(),
            encoder: Encoder::new(points.dim()),
            scanner: Scanner::default(),
        };
        sample.update_centroids();
        sample
    }

    /// Moves each member to its cheapest part, and tells whether any has moved.
    fn reassign(&mut self) -> bool {
        let batch = Batch { points: &self.members, own: &self.labels, next: None };
        let choices = self.scanner.scan(self.points, batch, &self.candidates);
        for ((&point, label), choice) in self.members.iter().zip(&mut self.labels).zip(choices) {
            if *label == choice.best.centroid {
                continue;
            }
            if *label != NOT_LISTED {
                self.sums[*label as usize].subtract(self.points, &[point]);
                self.has_changed[*label as usize] = true;
            }

            *label = choice.best.centroid;
            self.sums[*label as usize].add(self.points, &[point]);
            self.has_changed[*label as usize] = true;
        }
        self.has_changed.contains(&true)
    }

    /// The centroid of an empty part stays where it was.
    fn update_centroids(&mut self) {
        for (part, sum) in self.sums.iter_mut().enumerate() {
            if !sum.is_accurate() {
                let positions = (0..self.members.len()).filter(|&at| self.labels[at] as usize == part);
                *sum = Sum::of(self.points, &Vec::from_iter(positions.map(|at| self.members[at])));
            }
            if self.has_changed[part] && sum.count() > 0 {
                self.centroids.slot(part).set(self.points, &mut self.encoder, sum, None);
            }
        }
        self.has_changed.fill(false);
        self.load_candidates();
    }

    fn load_candidates(&mut self) {
        self.candidates.load(self.points, &self.centroids, &self.centroids.ids());
    }
}
