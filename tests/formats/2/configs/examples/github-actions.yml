# A job for GitHub Actions whose steps share a broker at 127.0.0.1:9092. Copy it to .github/workflows/tests.yml, list
# Barnabas in requirements-test.txt, and replace `npm test` by the command of your suite.

name: tests
on: [push, pull_request]

jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.12"
      - name: Install Barnabas
        run: python -m pip install -r requirements-test.txt
      - name: Start the cluster
        run: barnabas up -d --kafka 9092 --brokers 1 --data "$RUNNER_TEMP/kafka"
      - name: Run the tests
        run: KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:9092 npm test
      - name: Show what the cluster did
        if: failure()
        run: barnabas explain --data "$RUNNER_TEMP/kafka"
      - name: Stop the cluster
        if: always()
        run: barnabas down --data "$RUNNER_TEMP/kafka"
