# Short names for the commands in CONTRIBUTING.md.

# Runs the checks before a commit
check:
    .ci/run quick sweep

# Runs the library's unit tests with `name` in their names
unit name='':
    cargo test --lib {{ name }}

# Simulates one seed, and writes the report target/run.html
seed number scenario='swarm':
    cargo sim run --scenario {{ scenario }} --seed {{ number }} --report target/run.html

# Fails if simulated clients never reach a documented operation, field, answer or error code
api-coverage:
    cargo sim sweep --scenario swarm --seeds 400 --coverage
    cargo sim sweep --scenario fleet --seeds 200 --coverage

# Runs one fuzz target for an hour
fuzz target:
    YAKT_FUZZ_SECONDS=3600 fuzz/run {{ target }}

# Builds the manual into target/book
book:
    .ci/run book

# Builds the tarball and the Debian package into target/dist
package:
    examples/deploy/package/build

# Runs everything that must pass before a merge
ci:
    .ci/run

# Runs the slow checks for a release
release:
    .ci/release
