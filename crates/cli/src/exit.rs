//! The exit codes of commands.

pub use holdfast_client::exit::Exit;

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Code;

    #[test]
    fn scripts_find_the_numbers_that_they_branch_on() {
        let ends = [
            ("done", Exit::Success),
            ("failed", Exit::Error),
            ("differs or unhealthy, with --exit-code", Exit::Differs),
            ("blocked by a rule", Exit::Blocked),
            ("no quorum or unavailable", Exit::Unavailable),
            ("denied", Exit::Denied),
            ("wrong command line", Exit::Usage),
        ];
        let ends = ends.map(|(end, exit)| (end.to_owned(), exit));
        let statuses = (0..=16).map(Code::from);
        let statuses = statuses.map(|code| (format!("status {code:?}"), Exit::of_status(code)));
        let numbers = ends.into_iter().chain(statuses);
        let numbers = numbers.map(|(end, exit)| (end, exit.code().to_string())).collect();
        crate::released::must_hold("exit-codes.txt", &numbers);
    }
}
