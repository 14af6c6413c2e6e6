use std::sync::{Arc, LazyLock};

use ledger::{Ledger, Payment};
use utoipa::OpenApi;

#[derive(clap::Args)]
struct Settings {
    /// The URL that gets each payment
    #[arg(long)]
    webhook: String,
}

async fn report(settings: Arc<Settings>, key: String, payment: Payment) -> reqwest::Result<()> {
    static CLIENT: LazyLock<reqwest::Client> = LazyLock::new(reqwest::Client::new);
    let request = CLIENT.post(&settings.webhook).header("Idempotency-Key", key).json(&payment);
    request.send().await?.error_for_status().map(drop)
}

#[derive(OpenApi)]
#[openapi(info(title = "Ledger"))]
struct Api;

fn main() -> std::process::ExitCode {
    yakt::program!(Ledger).effects(report).openapi(Api::openapi()).run()
}

#[cfg(test)]
mod tests {
    use ledger::{Command, Ledger};
    use yakt_sim::proptest::prelude::*;

    fn pay(from: u64, to: u64) -> impl Strategy<Value = Command> {
        let pay = move |(amount, delay_seconds)| Command::Pay { from, to, amount, delay_seconds };
        (0..60_u64, 0..4_u64).prop_map(pay)
    }

    yakt_sim::check!(
        Ledger,
        commands = prop_oneof![Just(Command::Open), Just(Command::Settle), pay(1, 2)],
        commands_from = |ledger| ledger.accounts.keys().map(|from| pay(*from, 1)),
        queries = 1..5_u64,
        // Each account begins with 100, and money neither appears nor disappears.
        always = |_, ledger| {
            let planned = ledger.planned.iter().map(|(_, payment)| payment.amount);
            let money: u64 = ledger.accounts.values().map(|it| it.1).chain(planned).sum();
            money == 100 * ledger.accounts.len() as u64
        },
        // Only its owner pays from an account.
        step_as = |before, caller, command, output, _after| match command {
            Command::Pay { from, .. } => output.is_none() || before.owns(caller, *from),
            _ => true,
        },
        // Only its owner sees the balance of an account.
        answer_as = |ledger, caller, id, balance| balance.is_none() || ledger.owns(caller, *id),
        // Only admins see all payments.
        event_as = |_, caller, _payment| caller.role() == yakt::access::AccessRole::Admin,
        // Each payment is made on time, and is reported once.
        eventually = |ledger, now| ledger.planned.iter().all(|(time, _)| *time > now),
        eventually = |ledger, _| ledger.reported == ledger.events.position().number(),
        restored = |lost, after| lost.last_id <= after.last_id,
    );
}
