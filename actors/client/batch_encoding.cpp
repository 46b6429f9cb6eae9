#include "actors/client/batch_encoding.hpp"

#include "messages/text.hpp"

#include <vector>

namespace understudy {

namespace {

message::Acknowledge encode_acknowledge(std::optional<acknowledgement> level) {
  if (!level) return message::Acknowledge::SERVICE;
  switch (*level) {
    case acknowledgement::async: return message::Acknowledge::ASYNC;
    case acknowledgement::quorum: return message::Acknowledge::QUORUM;
    case acknowledgement::all: return message::Acknowledge::ALL;
  }
  return message::Acknowledge::SERVICE;
}

void encode_read_policy(message::SubmitBatch::Builder out, const read_policy& policy) {
  using std::chrono::microseconds;
  switch (policy.mode) {
    case read_policy::kind::configured: break;
    case read_policy::kind::linearizable:
    case read_policy::kind::quorum: out.setExplicitReads(true); break;
    case read_policy::kind::local: out.setReads(message::ReadMode::LOCAL); break;
    case read_policy::kind::all: out.setReads(message::ReadMode::ALL); break;
    case read_policy::kind::bounded:
      out.setReads(message::ReadMode::BOUNDED);
      out.setStalenessMicros(
          static_cast<std::uint64_t>(std::chrono::floor<microseconds>(policy.staleness).count()));
      break;
  }
  out.setMinIndex(policy.min_index.value);
}

void encode_route(message::SubmitBatch::Builder out, const write_route& route) {
  if (!route.executor.is_none()) write_replica_id(out.initExecutor(), route.executor);
  out.setClientCoordinates(route.to_all_replicas);
}

}  // namespace

frame encode_batch(const envelope& head, const pending_batch& batch, const batch_header& header,
                   const submit_options& options,
                   const std::function<void(std::size_t, message::Request::Builder)>& fill,
                   std::size_t words_hint) {
  const auto build = [&](message::SubmitBatch::Builder out) {
    // The settings that all requests share.
    out.setSession(batch.session.value);
    out.setFirstPending(header.first_open.value);
    out.setTimeoutMillis(static_cast<std::uint32_t>(header.timeout.count()));
    out.setAcknowledge(
        encode_acknowledge(options.acknowledge ? options.acknowledge : header.default_acknowledge));
    encode_read_policy(out, options.reads);
    out.setReadOnly(options.read_only);
    if (!options.reads.min_vector.empty()) out.setMinVector(data_of(options.reads.min_vector));
    out.setFirstSentAt(header.timestamp);
    encode_route(out, batch.route);

    // The requests, with consecutive sequence numbers.
    const auto count = static_cast<unsigned>(batch.pending_count());
    auto requests = out.initRequests(count);
    for (unsigned i = 0; i < count; ++i) {
      auto request = requests[i];
      request.setIdempotencyKey(options.idempotency_key);  // `fill` may set another key.
      fill(i, request);
      request.setSequence(batch.first().value + i);
      request.setTemporaryKeySeconds(options.temporary_key_seconds);
      request.setIfMatch(options.if_match);

      // For the retry of an earlier call, the leader needs an upper bound of that call's age, to
      // check that it still remembers the idempotency key. This batch may take its whole timeout to
      // arrive.
      if (options.retry_age_ms != 0)
        request.setRetryAgeMillis(static_cast<std::uint32_t>(
            std::min<std::int64_t>(options.retry_age_ms + header.timeout.count(), UINT32_MAX)));
    }
  };
  return make_frame<message::SubmitBatch>(head, build, words_hint);
}

frame reencode_batch(const pending_batch& batch, request_sequence first_open,
                     std::uint64_t timestamp) {
  opened_frame opened{batch.encoded};
  auto previous = opened.body<message::SubmitBatch>();
  std::vector<message::Request::Reader> pending;
  for (auto request : previous.getRequests())
    if (batch.is_pending({request.getSequence()})) pending.push_back(request);

  const auto build = [&](message::SubmitBatch::Builder out) {
    // Only the session, the first open request and the route may have changed.
    out.setSession(batch.session.value);
    out.setFirstPending(first_open.value);
    out.setTimeoutMillis(previous.getTimeoutMillis());
    out.setAcknowledge(previous.getAcknowledge());
    out.setReads(previous.getReads());
    out.setExplicitReads(previous.getExplicitReads());
    out.setStalenessMicros(previous.getStalenessMicros());
    out.setMinIndex(previous.getMinIndex());
    out.setReadOnly(previous.getReadOnly());
    if (previous.hasMinVector()) out.setMinVector(previous.getMinVector());
    out.setFirstSentAt(batch.session.value == previous.getSession() ? previous.getFirstSentAt()
                                                                    : timestamp);
    encode_route(out, batch.route);

    // An ordered call names how many later calls, its *followers*, must not run before it
    // (ordered_calls.hpp). If one of them already has an outcome, mark the call as overtaken, so
    // that the leader does not run it now. The loop goes backwards, and `next_ended` is the nearest
    // later request with an outcome.
    auto requests = out.initRequests(static_cast<unsigned>(pending.size()));
    auto next_ended = batch.end();
    for (auto i = requests.size(); i-- > 0;) {
      requests.setWithCaveats(i, pending[i]);
      const request_sequence own{pending[i].getSequence()};
      if (own.next() < batch.end() && !batch.is_pending(own.next())) next_ended = own.next();
      requests[i].setIsOvertaken(next_ended.value <= own.value + pending[i].getFollowers());
    }
  };

  // Only the leader of the pinned epoch may execute the retry (attempt_history.hpp).
  auto head = batch.encoded.head();
  head.epoch = batch.pinned_epoch;
  return make_frame<message::SubmitBatch>(head, build, batch.encoded.words().size());
}

}  // namespace understudy
