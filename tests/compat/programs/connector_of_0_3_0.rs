//! A connector written for 0.3.0, which implements every documented method of `Connector`.
//!
//! A table of the connector `ledger` is an account in memory. Its one column is a `BIGINT`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Once};

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{DataType, Int64Type};
use async_trait::async_trait;
use datafusion::logical_expr::{Expr, Operator};
use futures::future::BoxFuture;
use rainstorm_engine::batch::Batch;
use rainstorm_engine::connector::lookup::LookupSource;
use rainstorm_engine::connector::{
    self, Capabilities, CommitId, Committable, Connector, ConnectorContext, FormatSlot, Read, Sink,
    SinkMode, SinkRef, SinkWriter, Source, SourceMode, SourceRef, Split, SplitReader, TableOptions,
};
use rainstorm_engine::graph::{JobGraph, SinkSpec, SinkTarget, SourceSpec, TargetRead};
use rainstorm_engine::option::{MetadataColumn, OptionError, OptionResult, OptionSpec, OptionType};
use rainstorm_engine::storage::Storage;
use rainstorm_engine::task::run_local;
use rainstorm_engine::time::{ClockRef, SystemClock, Watermark};
use rainstorm_engine::{Epoch, JobId, Result};
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;

type Values = BTreeMap<String, String>;

/// The committed numbers of each account.
static ACCOUNTS: Mutex<BTreeMap<String, Vec<i64>>> = Mutex::new(BTreeMap::new());

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("account", OptionType::String, "The name of the account."),
    OptionSpec::new("note", OptionType::String, "A remark, which is ignored."),
    OptionSpec::new("format", OptionType::String, "The format of statements."),
    OptionSpec::new("zone", OptionType::String, "The time zone of bookings."),
    OptionSpec::new("added", OptionType::String, "The columns that old bookings lack."),
    OptionSpec::new("squares", OptionType::Boolean, "Whether lookups find every square."),
];

#[derive(Debug)]
struct Ledger;

impl Connector for Ledger {
    fn name(&self) -> &'static str {
        "ledger"
    }

    fn options(&self) -> &'static [OptionSpec] {
        OPTIONS
    }

    fn formats(&self) -> &'static [FormatSlot] {
        &[FormatSlot { option: "format", prefix: "" }]
    }

    fn own_formats(&self) -> &'static [&'static str] {
        &["paper"]
    }

    fn metadata(&self, _options: &Values) -> Vec<MetadataColumn> {
        vec![MetadataColumn::new("page", DataType::Int64, "The page of the booking.")]
    }

    fn refusal(&self, key: &str, _options: &Values) -> Option<OptionError> {
        (key == "currency").then(|| OptionError::about(key, "is chosen by the bank"))
    }

    fn describe(&self, _table: &TableOptions) -> OptionResult<Capabilities> {
        let source = Some(SourceMode::Insert);
        Ok(Capabilities { source, sink: Some(SinkMode::Insert), bounded: true })
    }

    fn source(&self, spec: &SourceSpec, _context: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(Arc::new(Scan(spec.clone())))
    }

    fn sink(&self, spec: &SinkSpec, _context: &ConnectorContext) -> OptionResult<SinkRef> {
        let SinkTarget::Connector { options, overwrite, .. } = &spec.target else {
            unreachable!("the sink of a table has a connector");
        };
        Ok(Arc::new(Account { name: options["account"].clone(), overwrite: *overwrite }))
    }

    fn answers_lookups(&self, options: &Values) -> bool {
        options.contains_key("squares")
    }

    fn lookup(
        &self,
        spec: &SourceSpec,
        _keys: &[usize],
        _context: &ConnectorContext,
    ) -> OptionResult<Box<dyn LookupSource>> {
        Ok(Box::new(Squares(spec.clone())))
    }

    fn shared_log(&self, _options: &Values) -> Option<String> {
        None
    }

    fn progress_metadata(&self) -> Option<&'static str> {
        None
    }

    fn release(&self, options: Values, _: ConnectorContext) -> BoxFuture<'static, Result<()>> {
        ACCOUNTS.lock().unwrap().remove(&options["account"]);
        Box::pin(std::future::ready(Ok(())))
    }

    fn log_directory(&self) -> Option<&'static str> {
        None
    }

    fn identifies_data(&self, key: &str) -> bool {
        key == "account"
    }

    fn affects_rows(&self, key: &str, _options: &Values) -> bool {
        key != "note"
    }

    fn warnings(&self, options: &Values) -> Vec<String> {
        Vec::from_iter(options.get("note").map(|note| format!("nobody reads '{note}'")))
    }

    fn enforces(&self, _table: &TableOptions, filter: &Expr) -> bool {
        matches!(filter, Expr::BinaryExpr(comparison) if comparison.op == Operator::Gt)
    }

    fn overlap(&self, one: &Values, other: &Values) -> bool {
        one.get("account") == other.get("account")
    }

    fn supplies_positions(&self) -> bool {
        false
    }

    fn prefers_batch_mode(&self) -> bool {
        false
    }

    fn is_read_once(&self, options: &Values) -> bool {
        options.get("account").is_some_and(|account| account == "cash")
    }

    fn is_system(&self) -> bool {
        false
    }

    fn add_declared_length(&self, options: &mut Values, column: &str, length: u64) {
        options.insert("note".to_owned(), format!("{column} has {length} characters"));
    }

    fn has_one_writer(&self, _options: &Values) -> bool {
        true
    }

    fn can_overwrite(&self) -> bool {
        true
    }

    fn partition_folder(&self, column: &str, values: &ArrayRef) -> Result<String> {
        Ok(format!("{column}-{}", values.as_primitive::<Int64Type>().value(0)))
    }

    fn target_read(&self, _source: &Values, _target: &Values, _is_batch: bool) -> TargetRead {
        TargetRead::Snapshot
    }

    fn declared_rows(&self, _options: &Values) -> Option<u64> {
        Some(100)
    }

    fn has_files(&self) -> bool {
        false
    }

    fn can_infer_columns(&self) -> bool {
        false
    }

    fn can_maintain(&self) -> bool {
        true
    }

    fn added_columns_option(&self) -> Option<&'static str> {
        Some("added")
    }

    fn awaits_watermark(&self, options: &Values) -> bool {
        options.contains_key("zone")
    }

    fn time_zone_option(&self) -> Option<&'static str> {
        Some("zone")
    }
}

#[derive(Debug)]
struct Scan(SourceSpec);

#[async_trait]
impl Source for Scan {
    fn bounded(&self) -> bool {
        true
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        Ok(vec![Split { id: self.0.options["account"].clone(), position: String::new() }])
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let numbers = ACCOUNTS.lock().unwrap().get(&split.id).cloned().unwrap_or_default();
        let column: ArrayRef = Arc::new(Int64Array::from(numbers));
        let mut rows = RecordBatch::try_new(Arc::clone(&self.0.schema), vec![column]).unwrap();
        for filter in &self.0.filters {
            let passes = filter.evaluate(&rows).unwrap().into_array(rows.num_rows()).unwrap();
            rows = filter_record_batch(&rows, passes.as_boolean()).unwrap();
        }
        Ok(Box::new(Reader(Some(rows))))
    }
}

struct Reader(Option<RecordBatch>);

#[async_trait]
impl SplitReader for Reader {
    async fn read(&mut self) -> Result<Read> {
        Ok(self.0.take().map_or(Read::End, Read::Rows))
    }

    fn position(&self) -> String {
        String::new()
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}

/// Answers a lookup with the key and its square.
struct Squares(SourceSpec);

#[async_trait]
impl LookupSource for Squares {
    async fn look_up(&mut self, keys: &RecordBatch) -> Result<Option<Vec<RecordBatch>>> {
        let roots = keys.column(0).as_primitive::<Int64Type>();
        let squares: Int64Array = roots.unary(|root| root * root);
        let columns: Vec<ArrayRef> = vec![Arc::new(roots.clone()), Arc::new(squares)];
        Ok(Some(vec![RecordBatch::try_new(Arc::clone(&self.0.schema), columns).unwrap()]))
    }
}

#[derive(Debug)]
struct Account {
    name: String,
    overwrite: bool,
}

#[async_trait]
impl Sink for Account {
    async fn writer(&self, _subtask: usize, _attempt: &str) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(Writer(Vec::new())))
    }

    async fn commit(&self, _id: &CommitId, committables: &[Committable]) -> Result<()> {
        let mut accounts = ACCOUNTS.lock().unwrap();
        let numbers = accounts.entry(self.name.clone()).or_default();
        if self.overwrite {
            numbers.clear();
        }
        numbers.extend(committables.iter().map(|number| number.0.parse::<i64>().unwrap()));
        Ok(())
    }

    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

struct Writer(Vec<Committable>);

#[async_trait]
impl SinkWriter for Writer {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        self.0.extend(numbers_of(&batch).iter().map(|number| Committable(number.to_string())));
        Ok(())
    }

    async fn prepare(&mut self, _: Epoch, _: Option<Watermark>) -> Result<Vec<Committable>> {
        Ok(std::mem::take(&mut self.0))
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}

fn numbers_of(batch: &Batch) -> Vec<i64> {
    assert_eq!(batch.column(0).null_count(), 0);
    batch.column(0).as_primitive::<Int64Type>().values().to_vec()
}

/// Plans a script in a session, and returns its steps or its error.
fn plan(session: &mut Session, text: &str) -> Result<Vec<Step>, String> {
    static REGISTRATION: Once = Once::new();
    REGISTRATION.call_once(|| assert!(connector::register(&Ledger)));
    let clock: ClockRef = Arc::new(SystemClock);
    let script = Script { text: text.to_owned(), ..Script::default() };
    Planner::new(&clock).plan(session, &script).map_err(|errors| errors.to_string())
}

/// Returns a session with the table `t`, which is this account.
fn session_with(account: &str) -> Session {
    let mut session = Session::default();
    let options = format!("'connector' = 'ledger', 'account' = '{account}'");
    plan(&mut session, &format!("CREATE TABLE t (n BIGINT) WITH ({options})")).unwrap();
    session
}

fn graph(session: &mut Session, text: &str) -> JobGraph {
    let mut steps = plan(session, text).unwrap().into_iter();
    let job = steps.find_map(|step| if let Step::Job(job) = step { Some(job) } else { None });
    job.expect("the script has a job").graph
}

/// Runs the job of a script, and returns the sorted numbers of its result.
async fn run(session: &mut Session, text: &str) -> Vec<i64> {
    let graph = Arc::new(graph(session, text));
    let context = ConnectorContext { storage: Storage::default(), clock: Arc::new(SystemClock) };
    let job = run_local(JobId::new("ledger"), graph, context);
    let mut numbers: Vec<_> = Box::pin(job).await.unwrap().iter().flat_map(numbers_of).collect();
    numbers.sort_unstable();
    numbers
}

fn sink_options(graph: &JobGraph) -> &Values {
    match graph.stages.iter().find_map(|stage| stage.sink.as_ref()).map(|sink| &sink.target) {
        Some(SinkTarget::Connector { options, .. }) => options,
        other => panic!("the job writes to {other:?}"),
    }
}

fn values(pairs: &[(&str, &str)]) -> Values {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[tokio::test]
async fn its_tables_are_written_overwritten_and_read_with_filters() {
    let session = &mut session_with("rows");
    run(session, "INSERT INTO t VALUES (1), (2), (3)").await;
    assert_eq!(run(session, "SELECT n FROM t").await, [1, 2, 3]);

    let filtered = "SELECT n FROM t WHERE n > 1";
    assert_eq!(run(session, filtered).await, [2, 3]);
    assert_eq!(graph(session, filtered).stages[0].source.as_ref().unwrap().filters.len(), 1);
    let unenforced = graph(session, "SELECT n FROM t WHERE n < 2");
    assert!(unenforced.stages[0].source.as_ref().unwrap().filters.is_empty());

    run(session, "INSERT OVERWRITE t SELECT n * 10 FROM t").await;
    assert_eq!(run(session, "SELECT n FROM t").await, [10, 20, 30]);
}

#[tokio::test]
async fn it_answers_the_lookups_of_a_join() {
    let session = &mut session_with("roots");
    run(session, "INSERT INTO t VALUES (3), (4)").await;
    let script = "CREATE TABLE squares (root BIGINT, square BIGINT)
            WITH ('connector' = 'ledger', 'account' = 'none', 'squares' = 'true');
        SELECT square FROM (SELECT n, PROCTIME() AS now FROM t) AS t
            JOIN squares FOR SYSTEM_TIME AS OF t.now ON n = root";
    assert_eq!(run(session, script).await, [9, 16]);
}

#[test]
fn its_declarations_validate_a_table() {
    let create = |columns: &str, more: &str| {
        let options = format!("'connector' = 'ledger', 'account' = 'a'{more}");
        plan(&mut Session::default(), &format!("CREATE TABLE t ({columns}) WITH ({options})"))
    };
    let refused = create("n BIGINT", ", 'currency' = 'EUR'").unwrap_err();
    assert!(refused.contains("is chosen by the bank"), "{refused}");
    create("n BIGINT", ", 'format' = 'json', 'json.ignore-parse-errors' = 'true'").unwrap();
    create("n BIGINT, page BIGINT METADATA VIRTUAL", "").unwrap();
    create("n BIGINT, line BIGINT METADATA VIRTUAL", "").unwrap_err();
    let steps = create("n BIGINT", ", 'note' = 'this'").unwrap();
    let warns = |step: &Step| matches!(step, Step::Warning { message } if message.contains("nobody reads 'this'"));
    assert!(steps.iter().any(warns), "{steps:?}");
}

#[test]
fn its_answers_shape_the_plans() {
    let session = &mut session_with("plans");
    let settings = "SET 'parallelism.default' = '4'; SET 'table.local-time-zone' = 'Asia/Tokyo'";
    let insert = graph(session, &format!("{settings}; INSERT INTO t SELECT n FROM t"));
    let writers = insert.stages.iter().filter(|stage| stage.sink.is_some());
    assert_eq!(writers.map(|stage| stage.parallelism).collect::<Vec<_>>(), [1]);
    assert_eq!(sink_options(&insert)["zone"], "Asia/Tokyo");

    let steps = plan(session, "ALTER TABLE t COMPACT").unwrap();
    assert!(matches!(steps[..], [Step::Maintain(..)]), "{steps:?}");
    plan(session, "ALTER TABLE t ADD m BIGINT").unwrap();
    assert_eq!(session.table("t").unwrap().options["added"], "m");

    let script = "CREATE TABLE p (n BIGINT, day BIGINT) PARTITIONED BY (day)
            WITH ('connector' = 'ledger', 'account' = 'days');
        INSERT OVERWRITE p PARTITION (day = 7) SELECT n FROM p";
    let overwrite = graph(session, script);
    for expected in ["day-7", "snapshot"] {
        let options = sink_options(&overwrite);
        assert!(options.values().any(|value| value == expected), "{options:?}");
    }
}

#[test]
fn the_registry_passes_on_its_answers() {
    session_with("registry");
    let cash = values(&[("account", "cash")]);
    let noted = values(&[("account", "cash"), ("note", "small change")]);
    let bank = values(&[("account", "bank"), ("zone", "UTC")]);
    assert_eq!(connector::data_identity("ledger", &noted).unwrap(), "'account' = 'cash'");
    assert!(connector::reads_same_rows("ledger", &cash, &noted));
    assert!(!connector::reads_same_rows("ledger", &cash, &bank));
    assert!(connector::overlap("ledger", &cash, &noted));
    assert!(!connector::overlap("ledger", &cash, &bank));
    assert!(connector::is_read_once("ledger", &cash));
    assert!(connector::awaits_watermark("ledger", &bank));
}

#[test]
fn the_methods_of_built_in_connectors_keep_their_meaning() {
    let files = connector::named("filesystem").unwrap();
    assert!(files.has_files() && files.can_overwrite() && files.can_maintain());
    assert_eq!(files.own_formats(), ["parquet"]);
    assert!(connector::named("http").unwrap().log_directory().is_some());
    assert!(!connector::named("blackhole").unwrap().can_overwrite());
}
