//! Writes the results of tests as JUnit XML.

use std::fmt::Write as _;
use std::time::Duration;

use quick_xml::escape::escape;

/// The result of one test.
pub(super) struct TestResult {
    pub(super) name: String,
    pub(super) file: String,
    pub(super) line: usize,
    pub(super) time: Duration,
    /// The errors as they are printed.
    pub(super) failure: Option<String>,
}

/// Escapes text, and replaces the control characters that XML cannot have.
fn escaped(text: &str) -> String {
    escape(text.replace(|character: char| character.is_control() && character != '\n', "\u{fffd}"))
        .into_owned()
}

pub(super) fn report(project: &str, results: &[TestResult]) -> String {
    let failures = results.iter().filter(|result| result.failure.is_some()).count();
    let seconds = results.iter().map(|result| result.time).sum::<Duration>().as_secs_f64();
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  \
         <testsuite name=\"{}\" tests=\"{}\" failures=\"{failures}\" time=\"{seconds:.3}\">\n",
        escaped(project),
        results.len()
    );
    for TestResult { name, file, line, time, failure } in results {
        let [name, file] = [name, file].map(|text| escaped(text));
        let seconds = time.as_secs_f64();
        // Writing into a string does not fail.
        let _ = write!(
            xml,
            "    <testcase name=\"{name}\" classname=\"{file}\" file=\"{file}\" line=\"{line}\" time=\"{seconds:.3}\">"
        );
        if let Some(text) = failure {
            let message = escaped(text.lines().next().unwrap_or_default());
            let _ = write!(xml, "<failure message=\"{message}\">{}</failure>", escaped(text));
        }
        xml.push_str("</testcase>\n");
    }
    xml + "  </testsuite>\n</testsuites>\n"
}
