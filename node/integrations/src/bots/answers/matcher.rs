//! Ranks answers by the words that their phrasings share with a question.
//!
//! A text becomes a TF-IDF vector of its words, pairs of words and pieces of words. The pieces
//! replace a stemmer and tolerate typing errors. In scripts without spaces, each character is a
//! word, so the pairs do the work. Similarity is the cosine of two vectors.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::LazyLock;

use meridian_report_store::visit_tokens;

/// An answer fits only if one of its phrasings is at least this similar to the question.
const SIMILARITY_MIN: f32 = 0.15;
/// An answer fits only if it reaches this share of the best answer's score.
const SHARE_OF_BEST_MIN: f32 = 0.4;
/// Weight of the nearest phrasing in a score. The mean of all phrasings has weight 1.
const NEAREST_WEIGHT: f32 = 0.3;
/// Weight of a term that every answer has. Rarer terms get more.
const IDF_BASE: f32 = 2.0;
const PIECE_WEIGHT: f32 = 1.5;
const PAIR_WEIGHT: f32 = 0.7;
const COMMON_WORD_WEIGHT: f32 = 0.4;
const PIECE_LENGTHS: Range<usize> = 3..5;
/// Later characters are ignored, which bounds the work for one text.
const TEXT_CHARS_MAX: usize = 1_000;

/// Words that say little about a subject. A few answers are too few to reveal them by frequency.
static COMMON_WORDS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let lines = include_str!("common_words.txt").lines();
    lines
        .filter(|line| !line.starts_with('#'))
        .flat_map(split_words)
        .collect()
});

/// The hash of a word, a pair or a piece.
type Term = u64;
/// Weights by term. The order is fixed, so that every node computes the same sums.
type TermVector = BTreeMap<Term, f32>;

/// An index of the phrasings of some answers.
#[derive(Debug)]
pub struct AnswerMatcher {
    terms: HashMap<Term, IndexedTerm>,
    answers: Vec<IndexedAnswer>,
    phrasing_count: usize,
}

#[derive(Debug, Default)]
struct IndexedTerm {
    /// The number of answers that have the term.
    answer_count: usize,
    /// The phrasings that have the term, and its weight in each.
    postings: Vec<(u32, f32)>,
}

#[derive(Debug)]
struct IndexedAnswer {
    phrasings: Range<usize>,
    /// The length of the sum of the phrasings' vectors.
    length: f32,
}

impl AnswerMatcher {
    /// Indexes answers, each given as its phrasings.
    pub fn new(answers: &[Vec<&str>]) -> Self {
        let mut matcher = Self {
            terms: HashMap::new(),
            answers: Vec::new(),
            phrasing_count: 0,
        };

        for phrasings in answers {
            let vectors = phrasings.iter().map(|text| extract_terms(text));
            let terms: BTreeSet<Term> = vectors.flat_map(TermVector::into_keys).collect();
            for term in terms {
                matcher.terms.entry(term).or_default().answer_count += 1;
            }
        }

        for phrasings in answers {
            matcher.add_answer(phrasings, answers.len());
        }
        matcher
    }

    /// Returns the positions of the answers that fit `question`, best first; empty = none fits.
    pub fn find_answers(&self, question: &str) -> Vec<usize> {
        let mut similarities = vec![0.0; self.phrasing_count];
        for (term, weight) in self.build_vector(question, self.answers.len()) {
            let postings = self.terms.get(&term).map_or(&[][..], |term| &term.postings);
            for (phrasing, other_weight) in postings {
                similarities[*phrasing as usize] += weight * other_weight;
            }
        }

        let mut scores = Vec::new();
        for (position, answer) in self.answers.iter().enumerate() {
            let own = &similarities[answer.phrasings.clone()];
            let nearest = own.iter().copied().fold(0.0, f32::max);
            if nearest >= SIMILARITY_MIN {
                let mean = own.iter().sum::<f32>() / answer.length;
                scores.push((position, mean + NEAREST_WEIGHT * nearest));
            }
        }
        scores.sort_by(|a, b| b.1.total_cmp(&a.1));

        let floor = scores
            .first()
            .map_or(0.0, |best| best.1 * SHARE_OF_BEST_MIN);
        scores.retain(|(_, score)| *score >= floor);
        scores.into_iter().map(|(position, _)| position).collect()
    }

    fn add_answer(&mut self, phrasings: &[&str], total: usize) {
        let first = self.phrasing_count;
        let mut sum = TermVector::new();
        for text in phrasings {
            for (term, weight) in self.build_vector(text, total) {
                let postings = &mut self.terms.entry(term).or_default().postings;
                postings.push((self.phrasing_count as u32, weight));
                *sum.entry(term).or_default() += weight;
            }
            self.phrasing_count += 1;
        }

        self.answers.push(IndexedAnswer {
            phrasings: first..self.phrasing_count,
            length: measure_length(&sum),
        });
    }

    /// Returns a vector of length 1. A term weighs less the more of the `total` answers have it.
    fn build_vector(&self, text: &str, total: usize) -> TermVector {
        let mut vector = extract_terms(text);
        for (term, weight) in &mut vector {
            let count = self.terms.get(term).map_or(1, |term| term.answer_count);
            *weight *= IDF_BASE + (total as f32 / count as f32).ln();
        }

        let length = measure_length(&vector);
        vector.values_mut().for_each(|weight| *weight /= length);
        vector
    }
}

fn measure_length(vector: &TermVector) -> f32 {
    let squares = vector.values().map(|weight| weight * weight);
    squares.sum::<f32>().sqrt()
}

/// Splits a text into words without case, accents or punctuation.
pub(super) fn split_words(text: &str) -> Vec<String> {
    let start: String = text.chars().take(TEXT_CHARS_MAX).collect();
    let mut words = Vec::new();
    visit_tokens(&start, |word, _| words.push(word.to_owned()));
    words
}

/// Returns true if a text has only common words, as a greeting does.
pub(super) fn lacks_subject(text: &str) -> bool {
    let words = split_words(text);
    words.iter().all(|word| COMMON_WORDS.contains(word))
}

fn weigh_word(word: &str) -> f32 {
    if COMMON_WORDS.contains(word) {
        COMMON_WORD_WEIGHT
    } else {
        1.0
    }
}

fn extract_terms(text: &str) -> TermVector {
    let words = split_words(text);
    let mut terms = TermVector::new();

    for word in &words {
        let letters: Vec<char> = format!("<{word}>").chars().collect();
        let weight = weigh_word(word);
        terms.insert(hash_term(letters.iter().copied()), weight);
        if weight < 1.0 {
            continue;
        }

        // Long words have more pieces, and must not outweigh short ones for that alone.
        let piece_weight = PIECE_WEIGHT / (letters.len() as f32).sqrt();
        for piece in PIECE_LENGTHS.flat_map(|length| letters.windows(length)) {
            let term = hash_term(piece.iter().copied());
            terms.entry(term).or_insert(piece_weight);
        }
    }

    for pair in words.windows(2) {
        let term = hash_term(pair.join(" ").chars());
        let weight = PAIR_WEIGHT * weigh_word(&pair[0]) * weigh_word(&pair[1]);
        terms.insert(term, weight);
    }
    terms
}

/// Hashes with FNV-1a.
pub(super) fn hash_term(letters: impl Iterator<Item = char>) -> Term {
    letters.fold(0xcbf2_9ce4_8422_2325, |hash, letter| {
        (hash ^ u64::from(letter)).wrapping_mul(0x100_0000_01b3)
    })
}
