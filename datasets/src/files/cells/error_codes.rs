//! The errors of spreadsheets as text. A CSV export has them in the language of the program that saved it.

/// What stands between `#` and `!` or `?`. A name that several languages share is listed once.
#[rustfmt::skip] // a table
const NAMES: &[&str] = &[
    "VALUE", "REF", "NAME", "NUM", "NULL", "SPILL", "CALC", "ERROR", "DATA",        // English
    "BLOCKED", "BUSY", "CONNECT", "EXTERNAL", "FIELD", "PYTHON", "TIMEOUT", "UNKNOWN",
    "VRIJEDNOST", "NAZIV", "BROJ",                                                  // Croatian
    "HODNOTA", "ODKAZ", "NÁZEV", "ČÍSLO",                                           // Czech
    "VÆRDI", "REFERENCE", "NAVN", "NUL",                                            // Danish
    "WAARDE", "VERW", "NAAM", "GETAL", "LEEG",                                      // Dutch
    "ARVO", "VIITTAUS", "NIMI", "LUKU", "TYHJÄ", "PUUTTUU",                         // Finnish
    "VALEUR", "NOM", "NOMBRE",                                                      // French
    "WERT", "BEZUG", "ZAHL", "ÜBERLAUF", "KALK",                                    // German
    "ΤΙΜΗ", "ΑΝΑΦ", "ΟΝΟΜΑ", "ΑΡΙΘ", "ΚΕΝΟ",                                        // Greek
    "ÉRTÉK", "HIV", "NÉV", "SZÁM", "NULLA", "ZÉRÓOSZTÓ",                            // Hungarian
    "VALORE", "RIF", "NOME", "NULLO",                                               // Italian
    "VERDI",                                                                        // Norwegian
    "ARG", "ADR", "NAZWA", "LICZBA", "ZERO", "N/D",                                 // Polish
    "VALOR", "NÚM", "NULO",                                                         // Portuguese, Spanish
    "VALOARE", "NUME",                                                              // Romanian
    "ЗНАЧ", "ССЫЛКА", "ИМЯ", "ЧИСЛО", "ПУСТО",                                      // Russian
    "NÁZOV", "NEPLATNÝ", "DELENIENULOU",                                            // Slovak
    "VREDN", "SKLIC", "IME", "ŠTEV", "NIČ",                                         // Slovenian
    "VÄRDEFEL", "REFERENS", "NAMN", "OGILTIGT", "SKÄRNING", "SAKNAS",               // Swedish
    "DEĞER", "BAŞV", "SAYI", "BOŞ",                                                 // Turkish
];

/// What stands before the `/0` of a division by zero.
const DIVISIONS: [&str; 9] = ["DIV", "DIVISION", "DEEL", "DEL", "DIJ", "DZIEL", "JAKO", "SAYI", "ДЕЛ"];

/// Whether a text is what a spreadsheet shows for an error, such as `#REF!`. `#SALE!` is an ordinary text.
pub(crate) fn is_error_code(text: &str) -> bool {
    let Some(code) = text.strip_prefix('#') else { return false };
    let Some(name) = code.trim_start_matches(['¡', '¿']).strip_suffix(['!', '?']) else {
        return code == "N/A";
    };
    match name.strip_suffix("/0") {
        Some(division) => DIVISIONS.contains(&division),
        None => NAMES.contains(&name),
    }
}
