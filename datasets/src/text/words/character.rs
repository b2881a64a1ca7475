//! The classes of a character and its folded form, in one look-up instead of a search in each of Unicode's tables.

use std::iter::once;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use caseless::Caseless;
use unicode_normalization::char::{canonical_combining_class, is_combining_mark};
use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfc_quick};
use unicode_properties::{GeneralCategory, UnicodeGeneralCategory};

/// The first three planes hold all characters in common use.
const CACHED: usize = 0x3_0000;
/// Filled as characters are met, since working out all of them would take longer than most jobs. 0 is an empty slot.
static CACHE: [AtomicU32; CACHED] = [const { AtomicU32::new(0) }; CACHED];

/// The bits of the folded character. If there are several or none, all are set, which is no character.
const FOLDED: u32 = (1 << 21) - 1;
const KNOWN: u32 = 1 << 21;
const ALPHABETIC: u32 = 1 << 22;
const NUMERIC: u32 = 1 << 23;
const MARK: u32 = 1 << 24;
const UNSPACED: u32 = 1 << 25;
const BOUNDARY: u32 = 1 << 26;
const INERT: u32 = 1 << 27;
const SYMBOL: u32 = 1 << 28;
const CURRENCY: u32 = 1 << 29;

/// What folding and splitting need to know of a character.
#[derive(Clone, Copy)]
pub(super) struct Properties(u32);

impl Properties {
    #[inline]
    pub(super) fn of(c: char) -> Self {
        match CACHE.get(c as usize).map_or(0, |slot| slot.load(Relaxed)) {
            0 => Self::compute(c),
            known => Self(known),
        }
    }

    #[cold]
    fn compute(c: char) -> Self {
        let mut folded = normalised(once(c));
        let mut bits = match (folded.next(), folded.next()) {
            (Some(only), None) => KNOWN | u32::from(only),
            _ => KNOWN | FOLDED,
        };

        // Marks are reordered both before and after case folding, and composed at the end.
        let decomposed = || visible(c).nfkd();
        let uncomposed = || decomposed().default_case_fold().nfkd();
        let is_starter = |c| canonical_combining_class(c) == 0;
        let stays_apart = |c| is_nfc_quick(once(c)) == IsNormalized::Yes;
        let is_boundary = decomposed().next().is_some_and(is_starter)
            && uncomposed().next().is_some_and(|first| is_starter(first) && stays_apart(first));

        for (flag, applies) in [
            (ALPHABETIC, c.is_alphabetic()),
            (NUMERIC, c.is_numeric()),
            (MARK, is_combining_mark(c)),
            (UNSPACED, is_unspaced(c)),
            (BOUNDARY, is_boundary),
            (INERT, uncomposed().eq([c]) && stays_apart(c)),
            (SYMBOL, is_symbol(c)),
            (CURRENCY, c.general_category() == GeneralCategory::CurrencySymbol),
        ] {
            if applies {
                bits |= flag;
            }
        }

        if let Some(slot) = CACHE.get(c as usize) {
            slot.store(bits, Relaxed);
        }
        Self(bits)
    }

    /// What the character alone folds to, if that is one character.
    pub(super) const fn folded(self) -> Option<char> {
        char::from_u32(self.0 & FOLDED)
    }

    /// Whether the text before this character and the text from it on can be folded separately.
    pub(super) const fn is_boundary(self) -> bool {
        self.0 & BOUNDARY != 0
    }

    /// Whether this is a boundary that folds to `c`.
    pub(super) const fn is_boundary_folding_to(self, c: char) -> bool {
        self.0 & (BOUNDARY | FOLDED) == BOUNDARY | c as u32
    }

    /// Whether no step of folding changes the character, or composes it with an earlier one.
    pub(super) const fn is_inert(self) -> bool {
        self.0 & INERT != 0
    }

    pub(super) const fn is_alphabetic(self) -> bool {
        self.0 & ALPHABETIC != 0
    }

    pub(super) const fn is_mark(self) -> bool {
        self.0 & MARK != 0
    }

    /// Whether the character's script has no spaces between words.
    pub(super) const fn is_unspaced(self) -> bool {
        self.0 & UNSPACED != 0
    }

    /// Whether the character is a word by itself.
    pub(super) const fn is_symbol(self) -> bool {
        self.0 & SYMBOL != 0
    }

    pub(super) const fn is_currency(self) -> bool {
        self.0 & CURRENCY != 0
    }

    pub(super) const fn continues_word(self) -> bool {
        self.0 & (ALPHABETIC | NUMERIC | MARK) != 0
    }
}

/// [`char::is_numeric`], but faster beyond ASCII.
#[inline]
pub(crate) fn is_numeric(c: char) -> bool {
    if c.is_ascii() { c.is_ascii_digit() } else { Properties::of(c).0 & NUMERIC != 0 }
}

/// [`char::is_alphanumeric`], but faster beyond ASCII.
#[inline]
pub(crate) fn is_alphanumeric(c: char) -> bool {
    Properties::of(c).0 & (ALPHABETIC | NUMERIC) != 0
}

/// The characters case-folded and in Unicode's form NFKC. This is slow.
pub(super) fn normalised(characters: impl Iterator<Item = char>) -> impl Iterator<Item = char> {
    characters.flat_map(visible).nfkd().default_case_fold().nfkc().map(|c| match c {
        // These are parts of `½` and `⁻`.
        '⁄' => '/',
        '−' => '-',
        other => other,
    })
}

/// What is normalised in the place of a character.
fn visible(c: char) -> impl Iterator<Item = char> {
    let (before, own, after) = match c {
        // The soft hyphen, joiners and variation selectors change only how a word is drawn.
        '\u{ad}' | '\u{200c}' | '\u{200d}' | '\u{2060}' | '\u{fe00}'..='\u{fe0f}' => ("", None, ""),
        '−' | '\u{2010}'..='\u{2013}' => ("-", None, ""),
        '⁄' | '∕' => ("/", None, ""),
        '≤' | '≦' | '⩽' => ("<=", None, ""),
        '≥' | '≧' | '⩾' => (">=", None, ""),
        '≠' => ("!=", None, ""),
        '！'..='～' => ("", Some(c), ""),
        _ if c.is_ascii() || is_combining_mark(c) || c.is_alphanumeric() => ("", Some(c), ""),
        _ if !is_symbol(c) => (" ", None, ""),
        // NFKC spells out some symbols, which would attach the "No" of № to a word.
        _ if once(c).nfkd().any(char::is_alphanumeric) => (" ", Some(c), " "),
        _ => ("", Some(c), ""),
    };
    before.chars().chain(own).chain(after.chars())
}

fn is_symbol(c: char) -> bool {
    use GeneralCategory::{CurrencySymbol, MathSymbol, OtherSymbol};

    match c {
        '%' | '‰' | '^' => true,
        // Separators, legal marks, the lines of drawn tables, and what stands for a lost character.
        '|' | '¦' | '~' | '©' | '®' | '™' | '℠' | '\u{2500}'..='\u{257f}' | '\u{fffc}' | '\u{fffd}' => {
            false
        }
        _ => !c.is_alphabetic() && matches!(c.general_category(), MathSymbol | CurrencySymbol | OtherSymbol),
    }
}

const fn is_unspaced(c: char) -> bool {
    matches!(c,
        '\u{e00}'..='\u{eff}' // Thai and Lao
        | '\u{1000}'..='\u{109f}' // Myanmar
        | '\u{1780}'..='\u{17ff}' // Khmer
        | '\u{3005}'..='\u{30ff}' | '\u{31f0}'..='\u{31ff}' // kana and iteration marks
        | '\u{3400}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}' // Han
    )
}
