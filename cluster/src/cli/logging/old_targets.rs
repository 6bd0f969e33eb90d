//! Keeps `RAINSTORM_LOG` filters written for earlier releases working.
//!
//! A log target is a module path. In 0.1.0 all cluster modules were in `rainstorm_cluster`; they
//! are now spread over several crates. A directive for an old module is widened to the crate that
//! has its code, so a translated filter may show more lines than it did, but never fewer.

use tracing_subscriber::filter::LevelFilter;

const OLD_CRATE: &str = "rainstorm_cluster";

/// Each current target, with the modules of [`OLD_CRATE`] whose code it has.
const MOVES: &[(&str, &[&str])] = &[
    ("rainstorm_base", &["format", "identity"]),
    ("rainstorm_jobs", &["codec", "job", "master"]),
    ("rainstorm_logs", &["log_search", "logs"]),
    ("rainstorm_master", &["master"]),
    ("rainstorm_membership", &["membership"]),
    ("rainstorm_net", &["accept", "deadline", "dial", "key", "refusals"]),
    ("rainstorm_node", &["embedded", "monitor", "node"]),
    ("rainstorm_raft", &["raft"]),
    ("rainstorm_sdfs", &["fs", "ring"]),
    ("rainstorm_sql", &["master"]),
    ("rainstorm_worker", &["exchange", "worker"]),
    ("rainstorm_worker::attempt", &["worker::attempt", "worker::reporter"]),
];

/// Crates and modules of 0.2.0 and 0.3.0, each with a current target that has its code under the same paths.
const RENAMES: &[(&str, &str)] = &[
    ("rainstorm_engine", "rainstorm_core"),
    ("rainstorm_engine", "rainstorm_runtime"),
    ("rainstorm_engine::connector", "rainstorm_builtin"),
    ("rainstorm_engine::connector::filesystem", "rainstorm_filesystem"),
    ("rainstorm_engine::connector::filesystem", "rainstorm_table"),
    ("rainstorm_engine::connector::filesystem::sink", "rainstorm_table::write"),
    ("rainstorm_engine::format", "rainstorm_formats"),
    ("rainstorm_engine::function", "rainstorm_functions"),
    ("rainstorm_filesystem", "rainstorm_table"),
    ("rainstorm_filesystem::managed", "rainstorm_relation"),
    ("rainstorm_filesystem::sink", "rainstorm_table::write"),
    ("rainstorm_master::driver::upkeep", "rainstorm_master::driver::table_maintenance"),
    ("rainstorm_sql", "rainstorm_sql_service"),
    ("rainstorm_sql::http", "rainstorm_http"),
    ("rainstorm_sql::ingest::upkeep", "rainstorm_sql_service::ingest::maintenance"),
    ("rainstorm_sql::postgres", "rainstorm_pgwire"),
    ("rainstorm_sql::script::views::keeper", "rainstorm_sql_service::script::views::reconciler"),
];

/// Returns `filter` with a directive added for each current target that its old targets refer to.
pub(super) fn translate(filter: &str) -> String {
    let mut directives: Vec<_> = filter.split(',').filter_map(Directive::parse).collect();
    let mut translated = Vec::new();
    for (target, modules) in MOVES {
        let paths: Vec<_> = modules.iter().map(|module| format!("{OLD_CRATE}::{module}")).collect();
        let applies = |directive: &&Directive<'_>| paths.iter().any(|it| directive.refers_to(it));
        let (plain, in_spans): (Vec<_>, Vec<_>) =
            directives.iter().filter(applies).partition(|directive| directive.span.is_empty());
        // Old modules that now share a target get the most verbose of their levels.
        if let Some(named) = plain.iter().map(|directive| directive.level).max() {
            let inherited = paths.iter().map(|path| level_of(path, &directives));
            let inside = plain.iter().filter(|it| !paths.iter().any(|path| it.covers(path)));
            let level = inherited.chain(inside.map(|it| it.level)).max().unwrap_or(named);
            translated.push(format!("{target}={level}"));
        }
        translated.extend(in_spans.iter().map(|it| format!("{target}{}={}", it.span, it.level)));
    }
    // Of two directives for one target the later wins, so the more specific come later, and the
    // user's own come last.
    directives.sort_by_key(|directive| directive.target.len());
    translated.extend(directives.iter().flat_map(Directive::renamed));
    translated.push(filter.to_owned());
    translated.join(",")
}

/// Returns the level that `directives` give a module: that of the longest matching target.
fn level_of(path: &str, directives: &[Directive<'_>]) -> LevelFilter {
    let matching = directives.iter().filter(|it| it.span.is_empty() && it.covers(path));
    matching.max_by_key(|it| it.target.len()).map_or(LevelFilter::OFF, |it| it.level)
}

/// One directive of a filter: `target[span]=level`, in which each part is optional.
struct Directive<'a> {
    target: &'a str,
    /// The span selector with its brackets, or an empty string.
    span: &'a str,
    level: LevelFilter,
}

impl<'a> Directive<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let text = Some(text.trim()).filter(|text| !text.is_empty())?;
        if let Ok(level) = text.parse() {
            return Some(Self { target: "", span: "", level });
        }
        let (selector, level) = match text.rsplit_once('=').filter(|_| !text.ends_with(']')) {
            Some((selector, "")) => (selector, LevelFilter::TRACE),
            Some((selector, level)) => (selector, level.parse().ok()?),
            None => (text, LevelFilter::TRACE),
        };
        let (target, span) = selector.split_at(selector.find('[').unwrap_or(selector.len()));
        Some(Self { target, span, level })
    }

    /// Returns whether the directive matches all of a module. `tracing` compares string prefixes.
    fn covers(&self, path: &str) -> bool {
        path.starts_with(self.target)
    }

    /// Returns the directive for each target that [`RENAMES`] gives to the code that it matched.
    fn renamed(&self) -> Vec<String> {
        let missed = RENAMES.iter().filter(|(_, new)| !self.covers(new));
        let renamed = missed.filter_map(|(old, new)| {
            let inner = self.target.strip_prefix(old).filter(|inner| inner.starts_with("::"));
            let inner = if self.covers(old) { "" } else { inner? };
            Some(format!("{new}{inner}{}={}", self.span, self.level))
        });
        renamed.collect()
    }

    /// Returns whether the directive has an old target that matches an old module, or a part of
    /// it that has no entry of its own in [`MOVES`].
    fn refers_to(&self, path: &str) -> bool {
        let modules = MOVES.iter().flat_map(|(_, modules)| modules.iter());
        let paths = modules.map(|module| format!("{OLD_CRATE}::{module}"));
        let innermost = paths.filter(|it| self.target.starts_with(it)).max_by_key(String::len);
        // Shorter targets, such as `rainstorm`, still match the current crates.
        let is_old = !"rainstorm_".starts_with(self.target);
        is_old && (self.covers(path) || innermost.is_some_and(|innermost| innermost == path))
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::EnvFilter;

    use super::*;

    /// Returns the directives that are added to `filter`.
    fn added(filter: &str) -> String {
        let translated = translate(filter);
        EnvFilter::builder().parse(&translated).unwrap();
        translated.strip_suffix(filter).unwrap().trim_end_matches(',').to_owned()
    }

    #[test]
    fn the_old_crate_stands_for_all_cluster_crates() {
        let all: Vec<_> = MOVES.iter().map(|(target, _)| format!("{target}=debug")).collect();
        assert_eq!(added("rainstorm_cluster=debug"), all.join(","));
    }

    #[test]
    fn a_module_that_kept_its_name_is_translated_exactly() {
        let filter = "error,rainstorm_cluster::worker::attempt=info";
        assert_eq!(added(filter), "rainstorm_worker::attempt=info");
    }

    #[test]
    fn other_modules_are_widened_to_their_crates() {
        assert_eq!(added("rainstorm_cluster::fs::log::keeper"), "rainstorm_sdfs=trace");
        assert_eq!(
            added("warn,rainstorm_cluster::master::script=INFO"),
            "rainstorm_jobs=info,rainstorm_master=info,rainstorm_sql=info"
        );
        assert_eq!(added("rainstorm_cluster::node[a{b=1}]"), "rainstorm_node[a{b=1}]=trace");
    }

    #[test]
    fn widening_hides_no_line() {
        assert_eq!(added("info,rainstorm_cluster::ring=off"), "rainstorm_sdfs=info");
        assert_eq!(added("info,rainstorm_cluster::raft::wire=off"), "rainstorm_raft=info");
        assert_eq!(added("info,rainstorm_cluster::raft=off"), "rainstorm_raft=off");
        let filter = "rainstorm_cluster::fs=debug,rainstorm_cluster::ring=warn";
        assert_eq!(added(filter), "rainstorm_sdfs=debug");
    }

    #[test]
    fn targets_of_crates_that_were_split_are_renamed() {
        assert_eq!(added("rainstorm_sql=info"), "rainstorm_http=info,rainstorm_pgwire=info");
        assert_eq!(added("rainstorm_sql::users=info"), "rainstorm_sql_service::users=info");
        let tasks = added("rainstorm_engine::task=debug");
        assert!(tasks.ends_with("rainstorm_runtime::task=debug"), "{tasks}");
        let specific = added("rainstorm_sql::http=off,rainstorm_sql=info");
        assert!(specific.ends_with("rainstorm_http=off"), "{specific}");
        assert_eq!(added("rainstorm_sql_service::users=info"), "");
        assert_eq!(added("rainstorm_filesystem::commit=info"), "rainstorm_table::commit=info");
        let views = added("rainstorm_sql::script::views::keeper=info");
        assert!(views.ends_with("rainstorm_sql_service::script::views::reconciler=info"));
    }

    #[test]
    fn current_filters_are_unchanged() {
        let events = "warn,rainstorm_cluster::events=info";
        for filter in ["", "info", "rainstorm=debug", "rainstorm_sdfs=debug,h2=off", events] {
            assert_eq!(translate(filter), filter);
        }
    }
}
