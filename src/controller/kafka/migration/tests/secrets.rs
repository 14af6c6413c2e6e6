//! A report has none of the secrets in Kafka's records, and none of those in commands.

use yakt_base::access::Secret;
use yakt_base::machine::command::{Instruction, encode_command};
use yakt_base::redact::{Redaction, Redactor};
use yakt_metadata::{
    ClientResource, ConfigChange, ConfigOperation, ConfigResource, DelegationToken, Fallbacks,
    KafkaResource, ScramKeys, ScramMechanism, TokenPeriod,
};

use super::*;

/// Every secret contains this text.
const MARK: &str = "PLANTED";

fn has_mark(bytes: &[u8]) -> bool {
    let as_numbers = format!("{:?}", MARK.as_bytes());
    let forms = [MARK, as_numbers.trim_matches(['[', ']'])];
    forms.iter().any(|form| bytes.windows(form.len()).any(|it| it == form.as_bytes()))
}

fn key() -> Vec<u8> {
    format!("{MARK:-<32}").into_bytes()
}

fn secret_records() -> Vec<LogRecord> {
    let url = "https://ann:PLANTED-url@idp.example/token";
    let (salt, stored_key, server_key) = (key().into(), key().into(), key().into());
    let (owner, requester) = ("User:ann".to_owned(), "User:ann".to_owned());
    let id = "PLANTED-inherited-token".to_owned();
    vec![
        config(4, "1", "listener.name.a.ssl.keystore.password", "PLANTED-keystore"),
        config(4, "1", "listener.name.a.ssl.keystore.key", "PLANTED-key"),
        config(
            4,
            "",
            "listener.name.a.plain.sasl.jaas.config",
            "Login required user_ann=\"PLANTED\";",
        ),
        config(4, "", "vault.apikey", "PLANTED-unknown"),
        config(4, "1", "listener.name.a.sasl.oauthbearer.token.endpoint.url", url),
        config(2, "t", "plugin.credential", "PLANTED-of-a-topic"),
        config(2, "t", "retention.ms", "123456789"),
        config(32, "g", "plugin.credential", "PLANTED-of-a-group"),
        LogRecord::Scram(records::ScramRecord {
            name: "ann".into(),
            mechanism: 1,
            salt,
            stored_key,
            server_key,
            iterations: 4_096,
        }),
        LogRecord::Token(records::TokenRecord { owner, requester, id, ..Default::default() }),
    ]
}

/// The bytes of the redacted `state` and of its history. They must still be a valid state.
fn redacted(state: &State) -> Vec<u8> {
    assert!(has_mark(&encode_versioned(&state.written())));
    let (mut clean, mut redactor) = (state.clone(), Redactor::default());
    <State as Redaction<State>>::state(&mut clean, &mut redactor);
    let bytes = encode_versioned(&clean.written());
    let read = State::read(&mut Parts::of(&bytes).unwrap(), state.last_change()).unwrap();
    assert_eq!(read.partition_count(), state.partition_count());
    [bytes, serde_json::to_vec(&state.history().redacted_page(&mut redactor).unwrap()).unwrap()]
        .concat()
}

/// The redacted `command`, in which no secret is left.
fn redacted_command(command: &Command) -> Command {
    let bytes = encode_command::<State>(&command.clone().into(), State::VERSION).unwrap();
    assert!(has_mark(&bytes), "{command:?}");
    let (bytes, text) =
        <State as Redaction<State>>::command(&bytes, &mut Redactor::default()).unwrap();
    assert!(!has_mark(&bytes) && !has_mark(text.as_bytes()), "{text}");
    let Ok(Instruction::<State>::Command(read)) = Instruction::decode(&bytes) else {
        panic!("{text}")
    };
    read.command
}

#[test]
fn inherited_secrets_leave_the_state_and_its_commands() {
    let mut shadow = Shadow::new();
    shadow.fetch(1, &secret_records());
    let (from, records) = (shadow.pending.start(), shadow.pending.take(u64::MAX));
    let transfer = Packer::new::<TokioEnv>().with(records).unwrap().close();
    let turn = shadow.own().turn;
    let [receive, inherit] =
        [Switch::Receive(transfer.clone()), Switch::Inherit { from, snapshot: None, transfer }]
            .map(|step| Command::Switch { turn, step });
    redacted_command(&receive);

    let mut other = Shadow::new();
    other.run(&redacted_command(&inherit)).unwrap();
    shadow.run(&receive).unwrap();
    assert!(!has_mark(&redacted(&shadow.state)), "a piece that waits");
    shadow.run(&inherit).unwrap();
    assert_eq!(other.state.next_offset(), shadow.state.next_offset());
    let clean = redacted(&shadow.state);
    assert!(!has_mark(&clean));
    assert!(clean.windows(9).any(|it| it == b"123456789"), "a plain value stays");
}

#[test]
fn the_secrets_of_own_commands_leave_them_the_state_and_the_history() {
    let set = |name: &str, value: &str| ConfigChange {
        name: name.parse().unwrap(),
        operation: ConfigOperation::Set(value.parse().unwrap()),
    };
    let of_broker = |name, value| Command::ForwardConfigs {
        resource: KafkaResource::Cluster(ConfigResource::Broker(Some(1.try_into().unwrap()))),
        changes: vec![set(name, value)],
        is_whole: false,
    };
    let (stored_key, server_key) = (Secret::new(key()), Secret::new(key()));
    let keys = ScramKeys { salt: key(), iterations: 4_096, stored_key, server_key };
    let (id, caller) = ("PLANTED-own-token".to_owned(), "User:bob".to_owned());
    let token = DelegationToken {
        id: id.clone(),
        owner: caller.clone(),
        requester: caller.clone(),
        renewers: Vec::new(),
        issued_ms: 1,
        expires_ms: 1_000,
        expires_max_ms: 9_000,
    };
    let given = [("vault.apikey".to_owned(), "PLANTED-in-a-file".to_owned())].into();
    let commands = [
        of_broker("listener.name.a.ssl.key.password", "PLANTED-password"),
        of_broker("vault.apikey", "PLANTED-unknown"),
        of_broker("sasl.oauthbearer.jwks.endpoint.url", "https://idp.example/?sig=PLANTED"),
        Command::AlterScram {
            user: "bob".into(),
            changes: vec![(ScramMechanism::Sha256, Some(keys))],
        },
        Command::CreateToken(token),
        Command::AlterToken { id, caller, now_ms: 2, change: TokenPeriod::Renew(2_000) },
        Command::NoteSettings(Fallbacks { given, ..Fallbacks::default() }),
        Command::AlterKafkaConfigs {
            resource: KafkaResource::Client(ClientResource::Group("g".into())),
            changes: vec![set("plugin.credential", "PLANTED-of-a-group")],
            is_whole: false,
        },
    ];
    let [mut real, mut other] = [(); 2].map(|()| Shadow::new());
    real.take_over();
    other.take_over();
    let mut accepted = 0;
    for command in &commands {
        let is_accepted = real.run(command).is_ok();
        assert_eq!(other.run(&redacted_command(command)).is_ok(), is_accepted, "{command:?}");
        accepted += usize::from(is_accepted);
    }
    assert!(accepted >= 5, "{accepted}");
    assert!(!has_mark(&redacted(&real.state)));
}
