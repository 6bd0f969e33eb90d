//! Captures this process's `tracing` events.

use std::fmt::Debug;
use std::sync::Arc;

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record as Values};
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

use super::queue::Queue;
use crate::record::{Level, Record, Text};

/// A `tracing` layer that queues events, with the fields of their enclosing spans.
#[derive(Debug)]
pub struct Capture {
    queue: Arc<Queue>,
    /// Returns the time, in µs since 1970.
    now_us: fn() -> i64,
}

impl Capture {
    /// Creates a layer that feeds `queue`. `now_us` returns the time in µs since 1970.
    pub fn new(queue: Arc<Queue>, now_us: fn() -> i64) -> Self {
        queue.feed();
        Self { queue, now_us }
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Capture {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        if let Some(span) = context.span(id) {
            span.extensions_mut().insert(fields);
        }
    }

    fn on_record(&self, id: &Id, values: &Values<'_>, context: Context<'_, S>) {
        let span = context.span(id);
        if let Some(fields) = span.as_ref().map(|span| span.extensions_mut()).as_mut()
            && let Some(fields) = fields.get_mut::<Fields>()
        {
            values.record(fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let mut text = fields.0.unwrap_or_else(empty);
        for span in context.event_scope(event).into_iter().flatten() {
            let extensions = span.extensions();
            let outer = extensions.get::<Fields>().and_then(|fields| fields.0.as_ref());
            for (name, value) in outer.into_iter().flat_map(Text::fields) {
                // The event's own fields take precedence.
                if text.field(name).is_none() {
                    text.add(name, format_args!("{value}"));
                }
            }
        }
        let metadata = event.metadata();
        let level = level(*metadata.level());
        let target = metadata.target().into();
        self.queue.offer(Record { time_us: (self.now_us)(), level, target, text });
    }
}

/// Installs a panic hook that logs the panic and then calls the previous hook.
pub fn log_panics(queue: Arc<Queue>, now_us: fn() -> i64) {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let text = Text::new(format_args!("{panic}"));
        let (time_us, target) = (now_us(), module_path!().into());
        queue.offer(Record { time_us, level: Level::Error, target, text });
        before(panic);
    }));
}

fn level(level: tracing::Level) -> Level {
    match level {
        tracing::Level::ERROR => Level::Error,
        tracing::Level::WARN => Level::Warn,
        tracing::Level::INFO => Level::Info,
        tracing::Level::DEBUG => Level::Debug,
        tracing::Level::TRACE => Level::Trace,
    }
}

fn empty() -> Text {
    Text::new(format_args!(""))
}

/// The fields of an event or a span, of which `message` comes first.
#[derive(Debug, Default)]
struct Fields(Option<Text>);

impl Fields {
    fn add(&mut self, field: &Field, value: std::fmt::Arguments<'_>) {
        match &mut self.0 {
            None if field.name() == "message" => self.0 = Some(Text::new(value)),
            text => text.get_or_insert_with(empty).add(field.name(), value),
        }
    }
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.add(field, format_args!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn events_carry_the_fields_of_their_spans() {
        let queue = Arc::new(Queue::default());
        let capture = Capture::new(Arc::clone(&queue), || 7);
        let subscriber = tracing_subscriber::registry().with(capture);
        tracing::subscriber::with_default(subscriber, || {
            let span = tracing::info_span!(
                "task",
                job_id = "a",
                subtask = 1,
                late = tracing::field::Empty
            );
            span.record("late", 2);
            let _entered = span.enter();
            tracing::warn!(error = %"no route", job_id = "b", "a checkpoint failed");
            tracing::info!(rows = ?[1, 2]);
        });
        let waiting = queue.writer().unwrap();
        let warning = waiting.next().unwrap();
        assert_eq!(
            warning.text.line(),
            "a checkpoint failed error=no route job_id=b subtask=1 late=2"
        );
        assert_eq!((warning.level, warning.time_us), (Level::Warn, 7));
        assert!(warning.target.ends_with("ingest::capture::tests"), "{}", warning.target);
        assert_eq!(waiting.next().unwrap().text.line(), " rows=[1, 2] job_id=a subtask=1 late=2");
    }
}
