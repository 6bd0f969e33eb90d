//! Which releases can be members of one cluster.
//!
//! Every node advertises its version by gossip, and the version determines the commands and formats
//! that it supports. Clients are not members, so they are not checked.

/// The last release whose nodes accept only their own version.
const LAST_WITHOUT_ROLLING_UPGRADE: Release = Release { major: 0, minor: 1 };

/// A version without its patch level, which never affects compatibility.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Release {
    major: u32,
    minor: u32,
}

impl Release {
    fn parse(version: &str) -> Option<Self> {
        let mut numbers = version.split(['.', '-', '+']).map(str::parse);
        Some(Self { major: numbers.next()?.ok()?, minor: numbers.next()?.ok()? })
    }
}

/// Why nodes of two versions cannot be members of one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Incompatible {
    #[error(
        "release 0.1 cannot run beside other releases, so the upgrade needs a full stop: stop all \
         nodes, then start them with the new version"
    )]
    NeedsFullStop,
    #[error("only adjacent releases work together: upgrade all nodes one minor release at a time")]
    NotAdjacent,
}

/// Checks that nodes of two versions can be members of one cluster. The order does not matter.
pub(crate) fn check(one: &str, other: &str) -> Result<(), Incompatible> {
    if one == other {
        return Ok(());
    }
    let releases = Release::parse(one).zip(Release::parse(other));
    let (one, other) = releases.ok_or(Incompatible::NotAdjacent)?;
    if one.min(other) <= LAST_WITHOUT_ROLLING_UPGRADE {
        Err(Incompatible::NeedsFullStop)
    } else if one.major == other.major && one.minor.abs_diff(other.minor) <= 1 {
        Ok(())
    } else {
        Err(Incompatible::NotAdjacent)
    }
}

/// Adds the remedy to the refusal of a 0.1.0 node, which only names the two versions.
pub(crate) fn explain_refusal(message: &str) -> Option<String> {
    let is_of_first_release = message.ends_with(", the cluster of version 0.1.0");
    is_of_first_release.then(|| format!("{message}; {}", Incompatible::NeedsFullStop))
}

#[cfg(test)]
mod tests {
    use super::Incompatible::{NeedsFullStop, NotAdjacent};
    use super::*;

    #[test]
    fn adjacent_releases_work_together_from_the_second_one_on() {
        for (one, other, expected) in [
            ("0.2.0", "0.2.7", Ok(())),
            ("0.2.9", "0.3.0", Ok(())),
            ("0.9.0", "0.10.0-rc.1", Ok(())),
            ("1.4.0", "1.5.2", Ok(())),
            ("0.1.0", "0.1.0", Ok(())),
            ("0.1.0", "0.2.0", Err(NeedsFullStop)),
            ("0.1.0", "0.3.0", Err(NeedsFullStop)),
            ("0.2.0", "0.4.0", Err(NotAdjacent)),
            ("0.2.0", "1.2.0", Err(NotAdjacent)),
            ("0.2.0", "", Err(NotAdjacent)),
        ] {
            assert_eq!(check(one, other), expected, "{one} with {other}");
            assert_eq!(check(other, one), expected, "{other} with {one}");
        }
    }

    #[test]
    fn the_refusal_of_the_first_release_gets_the_remedy() {
        let explained = explain_refusal("it is of version 0.2.0, the cluster of version 0.1.0");
        assert!(explained.unwrap().contains("needs a full stop"));
        assert_eq!(explain_refusal("its name is in use by the node at host:1"), None);
    }
}
