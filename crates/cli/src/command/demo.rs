//! `holdfast demo`: the arguments of the story that [`crate::demo`] tells.

use crate::demo;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::Format;
use crate::session::{Outcome, Session};

/// Arguments of `demo`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// End after the last failure, with exit code 0 only if every step was seen from outside.
    #[arg(long)]
    once: bool,
    /// Run three agents in each of 3 regions, cut one region off, and check the whole history.
    #[arg(long, value_name = "3", value_parser = regions)]
    regions: Option<u8>,
}

fn regions(text: &str) -> Result<u8, String> {
    let problem = "the demo has a story for three regions only; write --regions 3";
    text.parse().ok().filter(|number| *number == 3).ok_or_else(|| problem.to_owned())
}

/// Tells the story.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let json = match session.out.format {
        Format::Table | Format::Wide => false,
        Format::Json => true,
        Format::Yaml | Format::Csv => {
            return Err(Failure::usage("the demo tells its story as table or json")
                .next("holdfast demo --once -o json"));
        }
    };
    let told = demo::DemoArgs { once: args.once, json, regions: args.regions.is_some() };
    match demo::run(told, &session.options).await {
        Ok(true) => Ok(Exit::Success),
        Ok(false) => Ok(Exit::Error),
        Err(error) => Err(Failure::error(format!("the demo did not work: {error:#}"))),
    }
}
