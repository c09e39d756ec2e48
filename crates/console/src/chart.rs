//! Line charts as our own SVG. Lines stretch with the page and texts do not, so a chart reads well at any width.
//!
//! The second line is dashed, and a sentence under the chart says what it shows.

use std::fmt::Write as _;
use std::ops::RangeInclusive;

/// Lines over two axes.
#[derive(Debug, Default)]
pub(crate) struct Chart {
    /// What the chart shows, for people who do not see it.
    pub told: String,
    pub x_ticks: Vec<Tick>,
    pub y_ticks: Vec<Tick>,
    pub lines: Vec<Line>,
}

/// Label of an axis.
#[derive(Debug)]
pub(crate) struct Tick {
    /// Place from the left or from the top, in percent.
    pub at: String,
    pub label: String,
}

#[derive(Debug)]
pub(crate) struct Line {
    pub name: String,
    /// Path in a square of 100 units.
    pub path: String,
    /// Measured points, in percent; none if there are many.
    pub dots: Vec<(String, String)>,
}

/// Values at the edges of a chart.
#[derive(Debug)]
pub(crate) struct Axes {
    pub x: RangeInclusive<f64>,
    pub y: RangeInclusive<f64>,
}

/// A line with more points has no dots.
const MOST_DOTS: usize = 12;

impl Axes {
    /// Returns a chart without lines. Its y axis is in percent.
    pub(crate) fn chart(&self, told: String, x_label: impl Fn(f64) -> String) -> Chart {
        let between = |range: &RangeInclusive<f64>, share: f64| {
            range.start() + (range.end() - range.start()) * share
        };
        let x_tick =
            |share: f64| Tick { at: percent(share), label: x_label(between(&self.x, share)) };
        let y_tick = |share: f64| Tick {
            at: percent(1.0 - share),
            label: format!("{:.0}%", between(&self.y, share)),
        };
        Chart {
            told,
            x_ticks: [0.0, 0.5, 1.0].map(x_tick).into(),
            y_ticks: [0.0, 0.25, 0.5, 0.75, 1.0].map(y_tick).into(),
            lines: Vec::new(),
        }
    }

    /// Returns a line through points. It has a gap wherever a point is missing.
    pub(crate) fn line(&self, name: &str, points: &[Option<(f64, f64)>]) -> Line {
        let (mut path, mut dots, mut pen) = (String::new(), Vec::new(), 'M');
        for point in points {
            let Some((x, y)) = *point else {
                pen = 'M';
                continue;
            };
            let (x, y) = (percent(share(&self.x, x)), percent(1.0 - share(&self.y, y)));
            // Writing to a String cannot fail.
            let _ = write!(path, "{pen}{x} {y}");
            pen = 'L';
            dots.push((x, y));
        }
        if dots.len() > MOST_DOTS {
            dots.clear();
        }
        Line { name: name.to_owned(), path, dots }
    }
}

fn share(range: &RangeInclusive<f64>, value: f64) -> f64 {
    let length = range.end() - range.start();
    if length > 0.0 { ((value - range.start()) / length).clamp(0.0, 1.0) } else { 0.0 }
}

fn percent(share: f64) -> String {
    format!("{:.1}", share * 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_stays_inside_its_chart_and_has_a_gap_without_data() {
        let axes = Axes { x: 10.0..=20.0, y: -100.0..=100.0 };
        let points = [Some((10.0, 100.0)), Some((12.0, 0.0)), None, Some((25.0, -300.0))];
        assert_eq!(axes.line("left", &points).path, "M0.0 0.0L20.0 50.0M100.0 100.0");
        let chart = axes.chart(String::new(), |x| x.to_string());
        let labels: Vec<&str> = chart.y_ticks.iter().map(|tick| tick.label.as_str()).collect();
        assert_eq!(labels, ["-100%", "-50%", "0%", "50%", "100%"]);
    }
}
