//! The tables of cases. A row names its data and a [`Setting`], which holds the task.
//!
//! | table | command |
//! |---|---|
//! | [`named`], [`knn`] | `peers` |
//! | [`everyday`] | `peers --everyday` |
//! | [`scoreboard`] | `scoreboard` |
//! | [`sweep`] | `sweep` |
//!
//! [`folder`] turns a row on real data into a workload.

pub mod everyday;
pub mod folder;
pub mod knn;
pub mod named;
pub mod scoreboard;
pub mod sweep;

use tensor_datasets::Terms;

use super::setting::Setting;
use super::sparse_inputs::{SparseData, TEXTS};

// The files that bench/peers/real_data.py makes.
const COLOURS: Data = Data::File("colours.npy");
const IMAGES: Data = Data::File("images.npy");
const PLACES: Data = Data::File("places.npy");
const SENTENCES: Data = Data::File("sentences.npy");
const TABLE: Data = Data::File("table.npy");
const TOKENS: Data = Data::File("tokens.npy");

/// The seed of generated dense rows.
const SEED: u64 = 7;

/// A row of the everyday table or of the scoreboard.
#[derive(Debug)]
pub struct Case {
    pub id: String,
    pub input: Input,
    /// Only peers whose name contains this run. The others are known to be far slower.
    pub peer: &'static str,
}

/// A task with its data.
#[derive(Debug, Clone, Copy)]
pub enum Input {
    /// The task of the setting, on the rows and columns that it selects.
    Dense(Data, Setting),
    /// The top 10 by cosine of every line of [`TEXTS`].
    Texts(Terms),
    /// k-means on the TF-IDF words of the first lines of [`TEXTS`].
    TextClusters { lines: usize, k: usize },
    /// The top 10 of some queries in sparse rows.
    SparseSearch(SparseData),
    /// The pairs of sparse rows that reach this Jaccard index.
    SparseJoin(SparseData, &'static str),
    /// The named workload of conflict classes, at this dimension.
    Classes(usize),
}

/// Where dense rows come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    /// A file in the user's directory.
    File(&'static str),
    /// Standard normal points of this dimension, where no real set is large or wide enough.
    Gaussian(usize),
}

fn case(id: impl Into<String>, input: Input) -> Case {
    Case { id: id.into(), input, peer: "" }
}

fn dense(id: impl Into<String>, data: Data, setting: Setting) -> Case {
    case(id, Input::Dense(data, setting))
}

impl Case {
    fn against(self, peer: &'static str) -> Self {
        Self { peer, ..self }
    }

    /// The file that it reads, unless its input is generated.
    pub fn file(&self) -> Option<&'static str> {
        match self.input {
            Input::Dense(Data::File(name), _) => Some(name),
            Input::Dense(Data::Gaussian(_), _) | Input::Classes(_) => None,
            Input::Texts(_) | Input::TextClusters { .. } => Some(TEXTS),
            Input::SparseSearch(data) | Input::SparseJoin(data, _) => data.file(),
        }
    }
}
