package wait

// Silence is the former name of [ReplyTimeout]. Released versions of the DynamoDB driver use it.
//
// Deprecated: Use [ReplyTimeout].
const Silence = ReplyTimeout
