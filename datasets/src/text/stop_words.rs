//! Words that say nothing about the topic of a text.

/// English articles, pronouns, prepositions, conjunctions and auxiliary verbs, for
/// [`TermOptions::stop_words`](crate::text::TermOptions::stop_words). The list never changes, so that a seed keeps its
/// clusters.
pub const ENGLISH_STOP_WORDS: &str = "\
    a an the this that these those each every some any all both either neither no other such \
    i me my we us our you your he him his she her it its they them their who whom whose which what \
    about above after against among as at before below between by during for from in into of off on onto out over per \
    through to under up upon via with within without \
    and or nor but so if then than because while when where how why whether \
    am is are was were be been being have has had having do does did can could may might must shall should will would \
    not also just only very too more most here there s t";
