//! Groups the rows of a batch, as for the partitions of a table.

use arrow::row::{Row, Rows};
use hashbrown::HashMap;

/// Returns the indices of the rows of each key, in the order in which the keys first occur.
pub fn group_rows(keys: &Rows) -> Vec<Vec<u32>> {
    let mut groups: Vec<Vec<u32>> = Vec::new();
    let mut group_of: HashMap<Row<'_>, usize> = HashMap::new();
    let mut last: Option<(Row<'_>, usize)> = None;
    for (index, key) in (0_u32..).zip(keys.iter()) {
        // Rows of one partition are usually adjacent.
        let group = match last {
            Some((last, group)) if last == key => group,
            _ => *group_of.entry(key).or_insert(groups.len()),
        };
        if group == groups.len() {
            groups.push(Vec::new());
        }
        groups[group].push(index);
        last = Some((key, group));
    }
    groups
}
