//! Finds the fields of a Java pattern that can contradict each other, or that are probably
//! mistakes.

use super::{Field, Item, JavaPattern, Style};

/// The letters that state the same thing. Patterns with at most one field of each group, and no
/// other letter, cannot contradict themselves.
const GROUPS: [&str; 10] = ["yuY", "G", "MLD", "dD", "HkhK", "Hka", "m", "s", "Sn", "XxZOVz"];

impl JavaPattern {
    /// Returns whether a string can have fields that contradict each other.
    pub(crate) fn can_contradict(&self) -> bool {
        let fields = self.fields();
        let count = |group: &str| fields.iter().filter(|it| group.contains(it.letter)).count();
        // `SimpleDateFormat` reads 'u' as the day of the week, and accepts 13 AM.
        (self.style == Style::JavaText && count("ua") > 0)
            || GROUPS.iter().any(|group| count(group) > 1)
            || fields.iter().any(|it| !GROUPS.iter().any(|group| group.contains(it.letter)))
    }

    /// Says what a letter means, if its neighbors show that it was meant as in PostgreSQL.
    pub(crate) fn misunderstanding(&self) -> Option<&'static str> {
        let fields = self.fields();
        let has = |letters: &str| fields.iter().any(|field| letters.contains(field.letter));
        let is = |at: Option<usize>, letters: &str| {
            at.and_then(|at| fields.get(at)).is_some_and(|field| letters.contains(field.letter))
        };
        (0..).zip(&fields).find_map(|(at, field): (usize, _)| {
            let follows_hour = is(at.checked_sub(1), "HkhK");
            match (field.letter, field.count) {
                ('D', ..3) if has("ML") && !has("d") => Some("'DD' is the day of the year"),
                ('m', 2)
                    if !has("ML") && has("yYdD") && !follows_hour && !is(Some(at + 1), "s") =>
                {
                    Some("'mm' is the minute")
                }
                ('M', 2) if follows_hour && fields[..at].iter().any(|it| it.letter == 'M') => {
                    Some("'MM' is the month")
                }
                ('d', 3) if !has("ML") => Some("'ddd' is the day of the month"),
                ('W', 2) if !has("ML") => Some("'WW' is the week of the month"),
                ('S', 2 | 4 | 5) if !has("s") => Some("'SS' is a fraction of a second"),
                _ => None,
            }
        })
    }

    /// Says what `MM` means if it follows the hour in a pattern without a date, such as `HH:MM`. That
    /// is a mistake in PostgreSQL's patterns too.
    pub(crate) fn month_for_minute(&self) -> Option<&'static str> {
        let letters: Vec<_> = self.fields().iter().map(|field| field.letter).collect();
        let is_time = !letters.iter().any(|letter| "yYudD".contains(*letter));
        let follows_hour = |pair: &[char]| "HkhK".contains(pair[0]) && pair[1] == 'M';
        (is_time && letters.windows(2).any(follows_hour)).then_some("'MM' is the month")
    }

    /// Returns the fields in order, with those of optional sections.
    fn fields(&self) -> Vec<Field> {
        fn of(items: &[Item]) -> Vec<Field> {
            let of_item = |item: &Item| match item {
                Item::Field(field) => vec![*field],
                Item::Optional(section) => of(section),
                Item::Literal(_) => Vec::new(),
            };
            items.iter().flat_map(of_item).collect()
        }
        of(&self.items)
    }
}
