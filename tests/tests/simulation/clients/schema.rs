//! Creates, replaces and drops views, sinks and jobs, and alters tables.

use super::{Client, SessionSettings, jobs, migrations, reader};
use crate::connector::NAME;
use crate::model::{ACCOUNTS, COUNTER, EVENTS, NOTES, ORDERS, Query, Row, SCHEMA, Shape, TABLES};

const VIEWS_MAX: usize = 5;
/// The most sinks and jobs together.
const SINKS_MAX: usize = 3;
const HISTORY: &str = "SET HISTORY = INTERVAL '1' HOUR";
const PARALLELISMS: [SessionSettings; 3] =
    [&[], &[("parallelism.default", "2")], &[("parallelism.default", "3")]];

#[derive(Debug, Clone, Copy)]
enum Action {
    CreateView,
    DropView,
    ReplaceView,
    Draft,
    TwoDrafts,
    RefreshView,
    CreateSink,
    StartJob,
    DropSink,
    AddColumn,
    Migrate,
    Index,
    Compact,
    CopySourceAgain,
}

const ACTIONS: [(Action, usize); 14] = [
    (Action::CreateView, 4),
    (Action::DropView, 1),
    (Action::ReplaceView, 4),
    (Action::Draft, 3),
    (Action::TwoDrafts, 2),
    (Action::RefreshView, 1),
    (Action::CreateSink, 2),
    (Action::StartJob, 2),
    (Action::DropSink, 2),
    (Action::AddColumn, 1),
    (Action::Migrate, 6),
    (Action::Index, 1),
    (Action::Compact, 1),
    (Action::CopySourceAgain, 1),
];

/// Creates the tables, the source, two views, a sink and a job.
pub(crate) async fn set_up(client: &mut Client) {
    for (table, key) in
        [(ACCOUNTS, "PRIMARY KEY"), (COUNTER, "PRIMARY KEY"), (EVENTS, ""), (NOTES, "")]
    {
        client.insist(&format!("CREATE TABLE {table} (id BIGINT {key}, k BIGINT, v BIGINT)")).await;
    }
    client.insist("CREATE TABLE barrier (v BIGINT)").await;
    super::windows::set_up(client).await;
    if client.world.settings.includes(Action::Migrate) {
        migrations::set_up(client).await;
    }
    client.insist(&format!("INSERT INTO {COUNTER} VALUES (0, 0, 0)")).await;
    client
        .insist(&format!("CREATE SOURCE shop WITH ('connector' = '{NAME}') FOR ALL TABLES"))
        .await;
    for table in TABLES {
        client.insist(&format!("ALTER TABLE {table} {HISTORY}")).await;
    }
    create_view(client).await;
    create_view(client).await;
    if client.world.settings.includes(Action::CreateSink) {
        create_sink(client).await;
    }
    if client.world.settings.includes(Action::StartJob) {
        start_job(client).await;
    }
}

pub(crate) async fn change_at_random(client: &mut Client) {
    let world = client.world;
    world.model().is_changing_schema = true;
    client.reconnect(world.pick(&PARALLELISMS).expect("a parallelism"));
    let views = world.model().views.clone();
    let table = world.pick(&[ACCOUNTS, EVENTS, NOTES]).expect("a table");
    match (world.draw(&ACTIONS), world.pick(&views)) {
        (Some(Action::CreateView), _) if views.len() < VIEWS_MAX => create_view(client).await,
        (Some(Action::CreateView | Action::DropView), Some(view)) => drop_view(client, &view).await,
        (Some(Action::ReplaceView), Some(view)) => {
            let query = next_query(client, &view);
            begin_replacement(client, &view, &query);
            finish_replacement(client, &view, &query).await;
        }
        (Some(Action::Draft), Some(view)) => try_draft(client, &view).await,
        (Some(Action::TwoDrafts), _) if views.len() > 1 => {
            apply_together(client, &views[views.len() - 2..]).await;
        }
        (Some(Action::StartJob), _) => start_job(client).await,
        (Some(Action::RefreshView), Some(view)) => {
            client.insist(&format!("REFRESH MATERIALIZED VIEW {view}")).await;
        }
        (Some(Action::CreateSink), _) => create_sink(client).await,
        (Some(Action::DropSink), _) => {
            let sinks: Vec<_> = world.model().sinks.keys().cloned().collect();
            if let Some(sink) = world.pick(&sinks) {
                drop_sink(client, &sink).await;
            }
        }
        (Some(Action::AddColumn), _) => {
            let sql = format!("ALTER TABLE {table} ADD COLUMN {} BIGINT", new_name(client, "c"));
            attempt(client, &sql).await;
        }
        (Some(Action::Migrate), _) => migrations::migrate_at_random(client).await,
        (Some(Action::Index), _) if world.chance(0.7) => {
            attempt(client, &format!("CREATE INDEX IF NOT EXISTS {table}_k ON {table} (k)")).await;
        }
        (Some(Action::Index), _) => {
            attempt(client, &format!("DROP INDEX IF EXISTS {table}_k")).await;
        }
        (Some(Action::Compact), _) => {
            attempt(client, &format!("ALTER TABLE {table} COMPACT")).await;
        }
        (Some(Action::CopySourceAgain), _) => {
            client.insist("ALTER SOURCE shop REFRESH TABLE orders").await;
        }
        _ => {}
    }
    world.model().is_changing_schema = false;
}

/// Checks the table that is migrated, if this run has one. Returns the rows that its sink must write.
pub(crate) async fn check_migrations(client: &mut Client) -> Option<Vec<Row>> {
    client.world.settings.includes(Action::Migrate).then_some(())?;
    migrations::check(client).await
}

/// Drops all sinks and jobs, whose targets are ahead of a restored cluster.
pub(crate) async fn drop_sinks(client: &mut Client) {
    let sinks = client.world.model().sinks.clone();
    for sink in sinks.keys().map(String::as_str).chain([migrations::SINK]) {
        drop_sink(client, sink).await;
    }
}

/// Runs a statement once, and returns whether it has succeeded.
async fn attempt(client: &mut Client, sql: &str) -> bool {
    let Err(error) = client.execute(sql).await else { return true };
    client.tolerate(&error);
    // The statement may still be running.
    client.world.pause(3000..4000).await;
    false
}

fn new_name(client: &Client, prefix: &str) -> String {
    format!("{prefix}{}", client.world.number(1 << 20..1 << 30))
}

fn random_query(client: &Client, inputs: &[String]) -> Query {
    let world = client.world;
    let input = || world.pick(inputs).expect("there are tables");
    Query {
        shape: world.pick(&Shape::ALL).expect("a shape"),
        left: input(),
        right: input(),
        skipped: world.number(0..10),
        added: world.number(0..3),
    }
}

async fn create_view(client: &mut Client) {
    let world = client.world;
    let view = new_name(client, "v");
    let inputs = world.model().relations();
    let query = random_query(client, &inputs);
    let freshness = world.pick(&["0.1", "1", "60"]).expect("a freshness");
    let sql = format!(
        "CREATE MATERIALIZED VIEW {view} FRESHNESS = INTERVAL '{freshness}' SECOND AS {}",
        query.sql()
    );
    world.model().first_queries.insert(view.clone(), query);
    let divides = world.pick(&["auto", "always"]).expect("a value");
    client.insist(&format!("SET 'table.optimizer.divide-groups' = '{divides}'")).await;
    if attempt(client, &sql).await {
        client.insist(&format!("ALTER MATERIALIZED VIEW {view} {HISTORY}")).await;
        world.model().views.push(view);
    } else {
        client.insist(&format!("DROP MATERIALIZED VIEW IF EXISTS {view}")).await;
    }
}

fn has_dependents(client: &Client, view: &str) -> bool {
    let model = client.world.model();
    let mut queries = model.views.iter().map(|other| model.newest_query(other));
    queries.any(|query| query.left == view || query.right == view)
        || model.sinks.values().any(|relation| relation == view)
}

async fn drop_view(client: &mut Client, view: &str) {
    if !has_dependents(client, view) {
        client.world.model().views.retain(|other| other != view);
        client.insist(&format!("DROP MATERIALIZED VIEW IF EXISTS {view}")).await;
    }
}

/// Returns a query that may replace that of a view.
fn next_query(client: &Client, view: &str) -> Query {
    let world = client.world;
    let present = world.model().newest_query(view).clone();
    if world.chance(0.3) && !has_dependents(client, view) {
        let mut older = world.model().relations();
        older.truncate(older.iter().position(|other| other == view).expect("the view exists"));
        random_query(client, &older)
    } else if world.chance(0.5) {
        Query { added: (present.added + 1) % 3, ..present }
    } else {
        Query { skipped: (present.skipped + 1) % 10, ..present }
    }
}

fn begin_replacement(client: &Client, view: &str, query: &Query) {
    let mut model = client.world.model();
    let mut share = model.newest_share(SCHEMA).clone();
    share.queries.insert(view.to_owned(), query.clone());
    model.begin(SCHEMA, share);
}

/// Does nothing if the view has the query already.
async fn finish_replacement(client: &mut Client, view: &str, query: &Query) {
    client.insist(&format!("ALTER MATERIALIZED VIEW {view} AS {}", query.sql())).await;
    client.world.model().acknowledge(SCHEMA, None);
}

async fn try_draft(client: &mut Client, view: &str) {
    let world = client.world;
    let draft = new_name(client, "draft");
    let query = next_query(client, view);
    let sql = format!("CREATE MATERIALIZED VIEW {draft} REPLACES {view} AS {}", query.sql());
    world.model().first_queries.insert(draft.clone(), query.clone());
    let discard = format!("DROP MATERIALIZED VIEW IF EXISTS {draft}");
    if attempt(client, &sql).await {
        world.model().views.push(draft.clone());
        reader::read_at_random(client).await;
        client.read(&[view.to_owned(), draft.clone()], None).await;
        world.model().views.pop();
        if world.chance(0.7) {
            begin_replacement(client, view, &query);
            let Err(error) =
                client.execute(&format!("ALTER MATERIALIZED VIEW {draft} APPLY")).await
            else {
                return world.model().acknowledge(SCHEMA, None);
            };
            // The first deletion from a table without a key rebuilds its views, and also a draft.
            if !error.message.contains("rebuilt") {
                client.tolerate(&error);
            }
            client.insist(&discard).await;
            return finish_replacement(client, view, &query).await;
        }
    }
    client.insist(&discard).await;
}

/// Replaces views at one timestamp, by applying a draft of each in one transaction.
async fn apply_together(client: &mut Client, views: &[String]) {
    let world = client.world;
    let mut share = world.model().newest_share(SCHEMA).clone();
    let (mut drafts, mut are_built) = (Vec::new(), true);
    for view in views {
        let present = world.model().newest_query(view).clone();
        let query = Query { added: (present.added + 1) % 3, ..present };
        let draft = new_name(client, "draft");
        let sql = format!("CREATE MATERIALIZED VIEW {draft} REPLACES {view} AS {}", query.sql());
        are_built &= attempt(client, &sql).await;
        share.queries.insert(view.clone(), query);
        drafts.push(draft);
    }
    if are_built {
        world.model().begin(SCHEMA, share);
        if commit_drafts(client, &drafts).await {
            return world.model().acknowledge(SCHEMA, None);
        }
        world.model().forget_unseen(SCHEMA);
    }
    for draft in drafts {
        client.insist(&format!("DROP MATERIALIZED VIEW IF EXISTS {draft}")).await;
    }
}

/// Returns whether the drafts have been applied.
async fn commit_drafts(client: &mut Client, drafts: &[String]) -> bool {
    let applying = drafts.iter().map(|draft| format!("ALTER MATERIALIZED VIEW {draft} APPLY"));
    let statements: Vec<_> =
        ["BEGIN".to_owned()].into_iter().chain(applying).chain(["COMMIT".to_owned()]).collect();
    client.reconnect(&[("table.sql-dialect", "postgres"), ("transaction.idle-timeout", "2 s")]);
    for sql in statements {
        let Err(error) = client.execute(&sql).await else { continue };
        // The first deletion from a table without a key rebuilds its views, and also a draft.
        if !error.message.contains("rebuilt") {
            client.tolerate(&error);
        }
        client.reconnect(&[]);
        // The commit may still be running.
        client.world.pause(3000..4000).await;
        client.insist("INSERT INTO barrier VALUES (0)").await;
        let name = &drafts[0];
        let left = format!("SELECT COUNT(*) FROM rainstorm.relations WHERE name = '{name}'");
        return client.insist(&left).await.rows() == [[0]];
    }
    true
}

async fn start_job(client: &mut Client) {
    let world = client.world;
    let (job, relations) = (new_name(client, jobs::PREFIX), world.model().relations());
    let relation = world.pick(&relations).expect("there are tables");
    if world.model().sinks.len() == SINKS_MAX {
        return;
    }
    world.model().sinks.insert(job.clone(), relation.clone());
    if let Err(error) = jobs::start(client, &job, &relation).await {
        client.tolerate(&error);
        // The statement may still be running.
        world.pause(3000..4000).await;
        drop_sink(client, &job).await;
    }
}

async fn create_sink(client: &mut Client) {
    let world = client.world;
    let sink = new_name(client, "s");
    let relation = {
        let model = world.model();
        // A sink of a relation that only gains rows stops once that loses one.
        let is_updating = |view: &&String| {
            matches!(model.newest_query(view).shape, Shape::Sum | Shape::Max | Shape::JoinCount)
        };
        let views = model.views.iter().filter(is_updating).map(String::as_str);
        let relations: Vec<_> = views.chain([ACCOUNTS, EVENTS, ORDERS]).collect();
        if model.sinks.len() == SINKS_MAX {
            return;
        }
        world.pick(&relations).expect("there are tables").to_owned()
    };
    let sql = format!(
        "CREATE SINK {sink} FROM {relation} WITH ('connector' = '{NAME}', 'target' = '{sink}')"
    );
    world.model().sinks.insert(sink.clone(), relation);
    if !attempt(client, &sql).await {
        drop_sink(client, &sink).await;
    }
}

async fn drop_sink(client: &mut Client, sink: &str) {
    if sink.starts_with(jobs::PREFIX) {
        jobs::remove(client, sink).await;
    } else {
        client.insist(&format!("DROP SINK IF EXISTS {sink}")).await;
    }
    client.world.model().sinks.remove(sink);
}
