import { runConformanceTests } from "@durable-streams/server-conformance-tests";
import { configureGlobal } from "fast-check";

// The suite's property tests would otherwise draw a new seed in every run.
const seed = Number(process.env.TIDEWIRE_SEED || 1);
console.log(`seed ${seed}`);
configureGlobal({ seed });

runConformanceTests({ baseUrl: process.env.STREAMS_URL, subscriptions: true });
