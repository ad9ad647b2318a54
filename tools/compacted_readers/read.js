// Prints the offsets that kafkajs reads from a topic, up to the last one: node read.js ADDRESS TOPIC LAST
const { Kafka, logLevel } = require("kafkajs");

async function main(address, topic, last) {
  const consumer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).consumer({ groupId: "kafkajs" });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message }) => {
      process.stdout.write(`${message.offset}\n`, () => message.offset === last && process.exit(0));
    },
  });
}

main(...process.argv.slice(2));
