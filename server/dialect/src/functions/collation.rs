//! The collations that COLLATE can specify, and the functions through which `lower::collations` applies them.
//!
//! A collation's rules follow from its name. The rules of individual languages are not implemented.

use crate::functions::definition::{ANY, Call, Definition, Outcome, Stop, some};
use crate::functions::returns;
use crate::value::Value;

/// `value COLLATE name`. The value is unchanged; the planner records the name in its field.
pub static COLLATE: Definition = Definition::new("#collate", "value COLLATE name", (2, 2), returns::letters, |call| {
    Ok(call.any(0).clone().into_owned())
});

/// A string that compares bytewise as the value does under the collation.
pub(crate) static KEY: Definition =
    Definition::new("#collation_key", "collation_key(name, value)", (2, 2), returns::text, |call| {
        Ok(Value::text(collation(call)?.key(&call.text(1)?)))
    });

/// A string that sorts like [`KEY`], and from which [`UNKEYED`] restores the value.
pub(crate) static KEYED: Definition = Definition::new("#keyed", "keyed(name, value)", (2, 2), returns::text, |call| {
    let value = call.text(1)?;
    let key: String = collation(call)?.key(&value).bytes().map(|byte| format!("{byte:02x}")).collect();
    Ok(Value::text(format!("{key} {value}")))
});

pub(crate) static UNKEYED: Definition = Definition::new("#unkeyed", "unkeyed(keyed)", (1, 1), returns::text, |call| {
    Ok(Value::text(some(call.text(0)?.split_once(' '))?.1.to_owned()))
});

/// Makes equivalent characters equal, one for one, for patterns and positions.
pub(crate) static FOLDED: Definition =
    Definition::new("#folded", "folded(name, value)", (2, 2), returns::text, |call| {
        let collation = collation(call)?;
        Ok(Value::text(call.text(1)?.chars().map(|c| collation.folded(c)).collect::<String>()))
    });

/// GREATEST or LEAST under a collation.
pub(crate) static EXTREME: Definition =
    Definition::new("#collated_extreme", "extreme(name, is_greatest, value, …)", (3, ANY), returns::text, extreme);

/// Each uppercase base letter, followed by its accented forms.
const ACCENTED: &str = "\
    AÀÁÂÃÄÅĀĂĄǍǞǠǺȀȂẠẢẤẦẨẪẬẮẰẲẴẶ CÇĆĈĊČ DĎ EÈÉÊËĒĔĖĘĚȄȆẸẺẼẾỀỂỄỆ GĜĞĠĢǦǴ HĤȞ IÌÍÎÏĨĪĬĮİǏȈȊỈỊ JĴǰ KĶǨ LĹĻĽ \
    NÑŃŅŇǸ OÒÓÔÕÖŌŎŐƠǑǪǬȌȎỌỎỐỒỔỖỘỚỜỞỠỢ RŔŖŘȐȒ SŚŜŞŠȘ TŢŤȚ UÙÚÛÜŨŪŬŮŰŲƯǓǕǗǙǛȔȖỤỦỨỪỬỮỰ WŴ YÝŶŸỲỴỶỸ ZŹŻŽ \
    ÆǢǼ ØǾ ƷǮ ΑΆ ΕΈ ΗΉ ΙΊΐΪ ΟΌ ΥΎΫΰ ΩΏ ϒϓϔ ІЇ ГЃ ЕЀЁ ИЍ КЌ УЎ";

/// The ASCII characters that precede the letters in the Unicode collations, in order.
const BEFORE_LETTERS: &str = r#"_-,;:!?.'"()[]{}@*/\&#%`^+<=>|~$0123456789"#;

/// The finest difference between letters that a collation observes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Strength {
    Letter,
    Accent,
    Case,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alphabet {
    /// One weight per character: the code point of its base letter.
    General,
    /// Version 4.0 of the Unicode Collation Algorithm.
    OldUnicode,
    Unicode,
}

/// A collation that does not compare bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Collation {
    strength: Strength,
    alphabet: Alphabet,
    ignores_trailing_spaces: bool,
}

impl Collation {
    /// Reads a lowercase name. Returns `None` for a binary collation, or for a name that is not in MySQL's form.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let has = |part: &str| name.split('_').any(|own| own == part);
        let strength = match (has("ci"), has("cs")) {
            (true, _) if has("as") => Strength::Accent,
            (true, _) => Strength::Letter,
            (_, true) => Strength::Case,
            _ => return None,
        };
        let alphabet = if has("0900") || has("520") || has("uca1400") {
            Alphabet::Unicode
        } else if has("unicode") {
            Alphabet::OldUnicode
        } else {
            Alphabet::General
        };
        Some(Self { strength, alphabet, ignores_trailing_spaces: !has("0900") && !has("nopad") })
    }

    pub(crate) fn ignores_case(self) -> bool {
        self.strength != Strength::Case
    }

    fn folded(self, c: char) -> char {
        match self.strength {
            Strength::Letter => self.base(c),
            Strength::Accent => upper(c),
            Strength::Case => c,
        }
    }

    /// The uppercase letter without accents.
    fn base(self, c: char) -> char {
        match upper(c) {
            'ß' if self.alphabet == Alphabet::General => 'S',
            ascii if ascii.is_ascii() => ascii,
            other => {
                let before = ACCENTED.split_once(other).and_then(|(before, _)| before.rsplit(' ').next());
                before.and_then(|forms| forms.chars().next()).unwrap_or(other)
            }
        }
    }

    /// The base letters, then the accents and then the case, as far as the collation observes them.
    fn key(self, text: &str) -> String {
        let text = if self.ignores_trailing_spaces { text.trim_end_matches(' ') } else { text };
        let mut key = String::with_capacity(text.len());
        for c in text.chars() {
            match (self.alphabet, self.base(c)) {
                (Alphabet::General, letter) => key.push(letter),
                (_, 'ß') => key.push_str("ss"),
                (_, 'Œ') => key.push_str("oe"),
                (Alphabet::Unicode, 'Æ') => key.push_str("ae"),
                (Alphabet::Unicode, 'Ð' | 'Đ') => key.push('d'),
                (Alphabet::Unicode, 'Ł') => key.push('l'),
                (Alphabet::Unicode, 'Ø') => key.push('o'),
                (_, letter) if letter.is_ascii_alphabetic() => key.push(letter.to_ascii_lowercase()),
                (_, other) => {
                    let mut weights = BEFORE_LETTERS.chars().zip('!'..);
                    key.push(weights.find(|(known, _)| *known == other).map_or(other, |(_, weight)| weight));
                }
            }
        }
        if self.strength != Strength::Letter {
            key.push('\0');
            key.extend(text.chars().map(upper));
        }
        if self.strength == Strength::Case {
            key.push('\0');
            key.extend(text.chars().map(|c| if c.is_uppercase() { '1' } else { '0' }));
        }
        key
    }
}

/// The uppercase form, if it is a single character.
fn upper(c: char) -> char {
    let mut forms = c.to_uppercase();
    if forms.len() == 1 { forms.next().unwrap_or(c) } else { c }
}

fn collation(call: &Call<'_>) -> Result<Collation, Stop> {
    some(Collation::parse(&call.text(0)?))
}

fn extreme(call: &Call<'_>) -> Outcome {
    let collation = collation(call)?;
    let texts = (2..call.count()).map(|at| call.text(at)).collect::<Result<Vec<_>, Stop>>()?;
    let keyed = texts.into_iter().map(|text| (collation.key(&text), text));
    let (_, text) = some(if call.int(1)? == 0 { keyed.min() } else { keyed.max() })?;
    Ok(Value::text(text.into_owned()))
}
