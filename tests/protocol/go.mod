module tidewire/tests/protocol

go 1.27

require github.com/durable-streams/durable-streams/packages/client-go v0.2.0
