//! Both sides of SCRAM (RFC 5802). As in Kafka, there is no channel binding, and passwords are not
//! normalised.
//!
//! The caller sends a [`Greeting`], and gets a [`Challenge`]. It sends a proof, and gets a signature.

use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::digest::{CtOutput, KeyInit};
use hmac::{Hmac, Mac};
use sha2::{Digest, Sha256, Sha512};
use yakt_metadata::{ScramKeys, ScramMechanism};

/// The rounds that a server may ask for: those that Kafka stores.
const ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;

const MALFORMED: &str = "this is no message of SCRAM";

pub(in crate::kafka) const WRONG_PASSWORD: &str = "the user is unknown, or the password is wrong";

/// The first message of a caller.
#[derive(Clone)]
pub(crate) struct Greeting {
    pub(in crate::kafka) user: String,
    nonce: String,
    /// The part that no signature covers.
    header: String,
    bare: String,
}

/// The first message of a server.
#[derive(Clone)]
pub(crate) struct Challenge {
    pub(in crate::kafka) text: String,
    greeting: Greeting,
    nonce: String,
}

impl Greeting {
    pub(crate) fn new(user: &str, nonce: String) -> Self {
        let bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        Self { user: user.to_owned(), nonce, header: "n,,".to_owned(), bare }
    }

    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.header, self.bare)
    }

    pub(in crate::kafka) fn parse(text: &str) -> Result<Self, &'static str> {
        let parts = text.strip_prefix("n,").and_then(|rest| rest.split_once(','));
        let (other, bare) = parts.ok_or(MALFORMED)?;
        let [name, nonce] = fields(bare, ["n=", "r="])?;
        if !other.is_empty() && other.strip_prefix("a=") != Some(name) {
            return Err("a user cannot act as another one");
        }
        if bare.split(',').any(|it| it.eq_ignore_ascii_case("tokenauth=true")) {
            return Err("only brokers accept delegation tokens");
        }
        let user = name.replace("=2C", ",").replace("=3D", "=");
        Ok(Self { user, nonce: nonce.into(), header: format!("n,{other},"), bare: bare.into() })
    }

    pub(in crate::kafka) fn challenge(self, keys: &ScramKeys, own_nonce: &str) -> Challenge {
        let nonce = format!("{}{own_nonce}", self.nonce);
        let text = format!("r={nonce},s={},i={}", STANDARD.encode(&keys.salt), keys.iterations);
        Challenge { text, greeting: self, nonce }
    }

    /// The proof for `challenge`, and the signature of a server that knows the user. This takes
    /// several milliseconds.
    pub(crate) fn prove(
        &self,
        mechanism: ScramMechanism,
        password: &str,
        challenge: &str,
    ) -> Result<(String, String), &'static str> {
        let [nonce, salt, rounds] = fields(challenge, ["r=", "s=", "i="])?;
        if !nonce.starts_with(&self.nonce) {
            return Err("the challenge belongs to another connection");
        }
        let salt = STANDARD.decode(salt).map_err(|_| MALFORMED)?;
        let rounds = rounds.parse().ok().filter(|it| ITERATIONS.contains(it));
        let rounds = rounds.ok_or("the credential needs 4096 to 16384 iterations")?;
        let salted = mechanism.salted(password.as_bytes(), &salt, rounds);
        let keys = mechanism.keys(&salted, salt, rounds);
        let start = format!("c={},r={nonce}", STANDARD.encode(&self.header));
        let (mask, signature) = self.sign(mechanism, &keys, challenge, &start);
        let proof = xor(&hmac(mechanism, &salted, "Client Key"), &mask);
        Ok((format!("{start},p={}", STANDARD.encode(proof)), signature))
    }

    /// The caller's signature of the exchange, and the message with the server's.
    fn sign(
        &self,
        mechanism: ScramMechanism,
        keys: &ScramKeys,
        challenge: &str,
        start: &str,
    ) -> (Vec<u8>, String) {
        let all = format!("{},{challenge},{start}", self.bare);
        let of_server = STANDARD.encode(hmac(mechanism, keys.server_key.expose(), &all));
        (hmac(mechanism, keys.stored_key.expose(), &all), format!("v={of_server}"))
    }
}

impl Challenge {
    /// Checks the caller's `answer`, and returns the server's signature.
    pub(in crate::kafka) fn check(
        &self,
        mechanism: ScramMechanism,
        keys: &ScramKeys,
        answer: &str,
    ) -> Result<String, &'static str> {
        let (start, proof) = answer.rsplit_once(",p=").ok_or(MALFORMED)?;
        let [header, nonce] = fields(start, ["c=", "r="])?;
        if nonce != self.nonce || header != STANDARD.encode(&self.greeting.header) {
            return Err("the proof belongs to another connection");
        }
        let (mask, signature) = self.greeting.sign(mechanism, keys, &self.text, start);
        let proof = STANDARD.decode(proof).ok().filter(|it| it.len() == mask.len());
        let key = xor(&proof.ok_or(MALFORMED)?, &mask);
        let stored = match mechanism {
            ScramMechanism::Sha256 => Sha256::digest(key).to_vec(),
            ScramMechanism::Sha512 => Sha512::digest(key).to_vec(),
        };
        is_same(&stored, keys.stored_key.expose()).then_some(signature).ok_or(WRONG_PASSWORD)
    }
}

/// Compares secrets in a time that does not depend on their first difference.
pub(in crate::kafka) fn is_same(one: &[u8], other: &[u8]) -> bool {
    let [one, other] = [one, other].map(|it| CtOutput::<Sha256>::new(Sha256::digest(it)));
    one == other
}

/// The values of the first fields of `text`, which must have these `names`.
fn fields<'a, const N: usize>(
    text: &'a str,
    names: [&str; N],
) -> Result<[&'a str; N], &'static str> {
    let values = text.split(',').zip(names).filter_map(|(field, name)| field.strip_prefix(name));
    values.collect::<Vec<_>>().try_into().map_err(|_| MALFORMED)
}

fn hmac(mechanism: ScramMechanism, key: &[u8], text: &str) -> Vec<u8> {
    fn with<M: Mac + KeyInit>(key: &[u8], text: &str) -> Vec<u8> {
        let mac = <M as Mac>::new_from_slice(key).expect("HMAC takes a key of any length");
        mac.chain_update(text).finalize().into_bytes().to_vec()
    }
    match mechanism {
        ScramMechanism::Sha256 => with::<Hmac<Sha256>>(key, text),
        ScramMechanism::Sha512 => with::<Hmac<Sha512>>(key, text),
    }
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(a, b)| a ^ b).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of RFC 7677 §3.
    #[test]
    fn both_sides_send_the_messages_of_the_standard() {
        let mechanism = ScramMechanism::Sha256;
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let keys = mechanism.derive(b"pencil", salt, 4_096);
        let greeting = Greeting::new("user", "rOprNGfwEbeRWgbNEkqO".into());
        let received = Greeting::parse(&greeting.text()).unwrap();
        let challenge = received.challenge(&keys, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
        let (proof, signature) = greeting.prove(mechanism, "pencil", &challenge.text).unwrap();
        assert!(proof.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{proof}");
        assert_eq!(signature, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(challenge.check(mechanism, &keys, &proof), Ok(signature));
    }

    #[test]
    fn a_proof_needs_the_password_and_counts_for_one_connection() {
        for mechanism in ScramMechanism::ALL {
            let keys = mechanism.derive(b"right", vec![1], 4_096);
            let greeting = Greeting::new("a=2C,b", "x".into());
            assert_eq!(Greeting::parse(&greeting.text()).unwrap().user, "a=2C,b");
            let [first, second] = ["y", "z"].map(|it| greeting.clone().challenge(&keys, it));
            let proof = |password| greeting.prove(mechanism, password, &first.text).unwrap().0;
            assert!(first.check(mechanism, &keys, &proof("right")).is_ok());
            assert_eq!(first.check(mechanism, &keys, &proof("wrong")), Err(WRONG_PASSWORD));
            assert!(second.check(mechanism, &keys, &proof("right")).is_err());
            assert_eq!(first.check(mechanism, &keys, "c=biws,r=xy,p="), Err(MALFORMED));
        }
    }

    #[test]
    fn illegal_messages_are_refused() {
        for text in ["", "n,,r=x", "p=x,,n=a,r=x", "n,a=b,n=a,r=x", "n,,n=a,r=x,tokenauth=true"] {
            assert!(Greeting::parse(text).is_err(), "{text}");
        }
        for text in ["r=y,s=AQ==,i=4096", "r=xy,s=AQ==,i=1", "r=xy,s=AQ==,i=4000000000", "e=no"] {
            let greeting = Greeting::new("a", "x".into());
            assert!(greeting.prove(ScramMechanism::Sha256, "b", text).is_err(), "{text}");
        }
    }
}
