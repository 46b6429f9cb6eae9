// Each request has two sequence numbers: the one that the caller knows, and an *inner* one of its
// partition's service_client. With a single partition they are the same, and most of this file is
// bypassed.
//
// 1. route_and_submit() sorts the requests by partition, and submit_to_partition() sends them.
// 2. on_partition_outcome() translates the inner number back.
// 3. report_outcome() *tags* the outcome's log index and session token with the partition, because
//    they mean nothing in another one.
//
// A *scatter* is a request for all partitions. collect_reply() gathers their outcomes, and
// finish_scatter() merges them into one.
#include "actors/client/partitioned_client.hpp"

#include "actors/client/gateway.hpp"
#include "actors/client/request_meter.hpp"
#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <kj/exception.h>

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The size of the partition index at the start of a session token.
constexpr std::size_t token_tag_bytes = 2;

/// Estimates the size in words of `part` requests out of a batch of `whole` requests and `words`
/// words.
std::size_t proportional_words(std::size_t words, std::size_t part, std::size_t whole) {
  constexpr std::size_t header_words = 32;
  return words * part / whole + header_words;
}

/// Returns the partition in outcome::index of a service with several partitions. Such a tagged
/// index is `index * partitions_max + partition`.
std::uint32_t partition_of_token(log_index tagged) {
  return static_cast<std::uint32_t>(tagged.value % partitions_max);
}

/// Prefixes the version vector `seen` with the partition index (2 bytes, big-endian) to form a
/// session token.
std::string tag_with_partition(std::string_view seen, std::uint32_t partition) {
  if (seen.empty()) return {};
  std::string tagged{static_cast<char>(partition >> 8), static_cast<char>(partition)};
  return tagged.append(seen);
}

/// Returns the version vector in the session token `tagged`, or an empty string if the token
/// belongs to another partition.
std::string untag_for_partition(std::uint32_t partition, const std::string& tagged) {
  const char tag[] = {static_cast<char>(partition >> 8), static_cast<char>(partition)};
  if (!tagged.starts_with(std::string_view{tag, token_tag_bytes})) return {};
  return tagged.substr(token_tag_bytes);
}

}  // namespace

log_index index_of_token(log_index tagged) {
  return {tagged.value / partitions_max};
}

std::string merge_session_tokens(std::string_view first, std::string_view second) {
  if (second.size() <= token_tag_bytes || first == second) return std::string{first};
  const auto tag = second.substr(0, token_tag_bytes);
  if (first.substr(0, token_tag_bytes) != tag) return std::string{second};

  // Usually the newer token covers the older one, and then nothing needs to be decoded.
  auto first_vector = first.substr(token_tag_bytes);
  auto second_vector = second.substr(token_tag_bytes);
  if (crdt::version_vector::is_successor(first_vector, second_vector)) return std::string{second};

  auto merged = crdt::version_vector::decode(first_vector);
  const auto other = crdt::version_vector::decode(second_vector);
  if (!merged || !other) return std::string{second};
  merged->merge(*other);
  std::string text{tag};
  merged->encode(text);
  return text;
}

std::shared_ptr<partitioned_client> partitioned_client::make(node_ptr node, caf::actor host,
                                                             actor_key key,
                                                             service_client::options settings,
                                                             std::uint32_t partitions,
                                                             outcome_callback on_outcome) {
  std::shared_ptr<partitioned_client> client{
      new partitioned_client{std::move(node), std::move(host), key, std::move(settings), partitions,
                             std::move(on_outcome)}};
  // With one partition, open the session now, so that the first request need not wait. With several
  // partitions, each session opens on first use.
  if (partitions <= 1) (void)client->get_or_create_partition(0);
  return client;
}

partitioned_client::partitioned_client(node_ptr node, caf::actor host, actor_key key,
                                       service_client::options settings, std::uint32_t partitions,
                                       outcome_callback f)
    : node_(std::move(node)),
      host_(std::move(host)),
      key_(key),
      options_(std::move(settings)),
      partitions_(std::max(partitions, 1u)),
      on_outcome_(std::move(f)),
      meter_(std::make_shared<request_meter>(node_, options_.service)) {}

partitioned_client::partition_state& partitioned_client::get_or_create_partition(
    std::uint32_t partition) {
  auto [it, inserted] = partition_states_.try_emplace(partition);
  auto& found = it->second;
  if (!inserted) return found;

  // This is the first use of the partition. Its client refers back weakly, since this object owns
  // it.
  auto settings = options_;
  settings.partition = {partition, partitions_};
  settings.target = replica_key(settings.service, {partition, partitions_});
  found.client = service_client::make(
      node_, host_, key_, settings,
      [weak = weak_from_this(), partition](request_sequence inner_sequence, const outcome& result) {
        if (auto self = weak.lock()) self->on_partition_outcome(partition, inner_sequence, result);
      });
  found.first_inner_sequence = found.client->next_sequence();
  client_by_replica_.emplace(settings.target, found.client.get());
  return found;
}

std::vector<typed_handler> partitioned_client::handlers() {
  return service_client::forwarding_handlers(
      [self = shared_from_this()](const frame& f, const sender& from) { self->dispatch(f, from); });
}

/// Passes a frame to the client of the sender's partition. Ignores frames from replicas that this
/// client has not contacted, because those frames are for other clients of the same host.
void partitioned_client::dispatch(const frame& f, const sender& from) {
  const auto it = client_by_replica_.find(from.actor);
  if (it == client_by_replica_.end()) return;
  const request_meter::scope outcomes{*meter_};
  it->second->receive(f, from);
}

// -- Submitting

request_sequence partitioned_client::submit(std::size_t count, const fill_function& fill,
                                            const route_function& route, std::size_t words_hint,
                                            const submit_options& request_options,
                                            std::span<const request_series> series) {
  // The meter must know the requests first, because a rejection is reported at once.
  const request_meter::scope rejections{*meter_};
  const auto first =
      partitions_ == 1 ? partition_states_.at(0).client->next_sequence() : next_sequence_;
  meter_->begin(first, count, series);
  if (!series.empty()) return route_and_submit(count, fill, route, words_hint, request_options);

  // The type of a request is known only once `fill` has run.
  const auto fill_and_label = [&](std::size_t i, message::Request::Builder request) {
    fill(i, request);
    meter_->set_type({first.value + i}, request.getType());
  };
  return route_and_submit(count, fill_and_label, route, words_hint, request_options);
}

/// The client does not know at which node a request waits, so every node gets the cancellation.
void partitioned_client::cancel(std::uint64_t caller) const {
  const auto cancellation = make_frame<message::CancelRequests>(
      {0, {node_->id, key_}, gateway_key(options_.service), {}, /*may_overtake=*/true},
      [caller](message::CancelRequests::Builder out) { out.setCaller(caller); }, /*words_hint=*/8);
  const auto view = node_->view();
  for (const auto& each : view->nodes) (void)node_->send(each.id, cancellation);
}

request_series partitioned_client::series_of_type(std::uint64_t type_id) {
  return meter_->series_of_type(type_id);
}

void partitioned_client::deliver(request_sequence sequence, const outcome& result) {
  meter_->end(sequence, result_of(result.kind, result.reason));
  on_outcome_(sequence, result);
}

request_sequence partitioned_client::route_and_submit(std::size_t count, const fill_function& fill,
                                                      const route_function& route,
                                                      std::size_t words_hint,
                                                      const submit_options& request_options) {
  // The only service_client assigns the sequence numbers and enforces `pending_max` by itself.
  if (partitions_ == 1) {
    const auto untagged = untag_tokens(/*partition=*/0, request_options);
    return partition_states_.at(0).client->submit(
        count, fill, proportional_words(words_hint, /*part=*/1, /*whole=*/1),
        untagged ? *untagged : request_options);
  }

  const auto first = next_sequence_;
  next_sequence_.value += count;
  const auto sequence_at = [first](std::size_t i) { return request_sequence{first.value + i}; };

  // Backpressure: the limit applies to all partitions together.
  if (pending_count_ + count > options_.pending_max) {
    node_->observed->failures.record_failure(options_.service,
                                             "too many requests wait for an outcome",
                                             /*lacks_room=*/true, node_->ports.clock->now());
    for (std::size_t i = 0; i < count; ++i)
      reject(sequence_at(i), message::Reason::OVERLOADED, "too many requests wait for an outcome");
    return first;
  }

  // Sort the requests into one batch per partition. A scatter joins every batch if later requests
  // must not overtake it (`keeps_pipelines`). Otherwise it joins only the first; see
  // start_scatter().
  std::vector<routed_position> routed;
  routed.reserve(count);
  for (std::size_t i = 0; i < count; ++i) {
    request_route placement;
    try {
      placement = route(i);
    } catch (const parked_error& parked) {
      reject(sequence_at(i), parked.reason, parked.what());
      continue;
    }
    if (!placement.error.empty()) {
      reject(sequence_at(i), message::Reason::MALFORMED, std::move(placement.error));
      continue;
    }
    const bool is_scatter = placement.merge_replies != nullptr;
    if (is_scatter) {
      const bool is_started = start_scatter(sequence_at(i), std::move(placement.merge_replies),
                                            std::bind_front(fill, i), request_options);
      if (!is_started) continue;
    }
    ++pending_count_;
    const auto begin = is_scatter ? 0 : placement.partition;
    const auto end = is_scatter && options_.keeps_pipelines ? partitions_ : begin + 1;
    for (auto partition = begin; partition < end; ++partition) routed.push_back({partition, i});
  }
  std::ranges::sort(routed);

  for (auto begin = routed.begin(); begin != routed.end();) {
    const auto end = std::find_if(begin, routed.end(), [begin](const routed_position& each) {
      return each.partition != begin->partition;
    });
    const std::span<const routed_position> batch{begin, end};
    submit_to_partition(batch, first, fill,
                        proportional_words(words_hint, batch.size(), routed.size()),
                        request_options);
    begin = end;
  }
  return first;
}

/// Submits `requests` as one batch. There must be at least one, and all must have one partition.
void partitioned_client::submit_to_partition(std::span<const routed_position> requests,
                                             request_sequence first, const fill_function& fill,
                                             std::size_t words_hint,
                                             const submit_options& request_options) {
  const auto partition = requests.front().partition;
  auto& to = get_or_create_partition(partition);
  const auto untagged = untag_tokens(partition, request_options);

  // Record the numbers before submitting, because a rejection is reported at once.
  for (const auto& each : requests) to.outer_sequences.push_back({first.value + each.position});
  (void)to.client->submit(
      requests.size(),
      [&](std::size_t i, message::Request::Builder out) { fill(requests[i].position, out); },
      words_hint, untagged ? *untagged : request_options);
}

/// Translates the caller's tokens for `partition`, which must have a client. They name one
/// partition, and mean nothing in the log of another. Returns nullopt if there are no such tokens.
std::optional<submit_options> partitioned_client::untag_tokens(std::uint32_t partition,
                                                               const submit_options& tagged) const {
  const auto after = tagged.reads.min_index;
  const bool has_tagged_index = partitions_ > 1 && !after.is_none();
  if (!has_tagged_index && tagged.reads.min_vector.empty()) return std::nullopt;

  auto untagged = tagged;
  untagged.reads.min_vector = untag_for_partition(partition, tagged.reads.min_vector);
  if (has_tagged_index) {
    const auto requested_index =
        partition_of_token(after) == partition ? index_of_token(after) : log_index{};
    untagged.reads.min_index =
        std::max(requested_index, partition_states_.at(partition).highest_index);
  }
  return untagged;
}

// -- Outcomes

void partitioned_client::reject(request_sequence sequence, message::Reason reason,
                                std::string text) {
  deliver(sequence,
          {.kind = outcome_kind::rejected, .reason = reason, .text = std::move(text), .reply = {}});
}

void partitioned_client::on_partition_outcome(std::uint32_t partition,
                                              request_sequence inner_sequence,
                                              const outcome& result) {
  if (partitions_ == 1) return report_outcome(inner_sequence, result, partition);

  // Translate the partition's sequence number to the one that the caller knows.
  auto& from = partition_states_.at(partition);
  auto& outer = from.outer_sequences;
  const auto sequence =
      std::exchange(outer.at(inner_sequence.value - from.first_inner_sequence.value), {});
  while (!outer.empty() && outer.front().is_none()) {
    outer.pop_front();
    from.first_inner_sequence = from.first_inner_sequence.next();
  }
  from.highest_index = std::max(from.highest_index, result.index);

  const auto entry = scatters_.find(sequence);
  if (entry == scatters_.end()) {
    --pending_count_;
    return report_outcome(sequence, result, partition);
  }

  // The request is for all partitions. If only the first partition has had it, its success releases
  // the request to the others, and its failure ends the request.
  collect_reply(entry->second, partition, result);
  const bool was_canary = entry->second.held != nullptr;
  if (was_canary && result.kind == outcome_kind::done)
    return submit_to_other_partitions(sequence, entry->second);
  if (!was_canary && entry->second.outstanding > 0) return;

  auto scatter = std::move(entry->second);
  scatters_.erase(entry);
  --pending_count_;
  finish_scatter(sequence, std::move(scatter));
}

/// Reports an outcome after tagging its log index and session token with the partition.
void partitioned_client::report_outcome(request_sequence sequence, const outcome& result,
                                        std::uint32_t partition) {
  const bool indexed = partitions_ > 1 && !result.index.is_none();
  if (!indexed && result.session_token.empty()) return deliver(sequence, result);
  auto tagged = result;
  const auto seen = tag_with_partition(result.session_token, partition);
  tagged.session_token = seen;
  if (indexed) tagged.index = {result.index.value * partitions_max + partition};
  deliver(sequence, tagged);
}

// -- Scatters

/// Prepares the state of a request for all partitions. Rejects the request and returns false if it
/// is parked, because it has crashed nodes before.
///
/// Unless it must keep its place in a pipeline, the request runs on the first partition alone, as a
/// *canary*, while `held` keeps a copy for the others. A handler that crashed on all partitions at
/// once would end every leader before any of them could warn the rest.
bool partitioned_client::start_scatter(request_sequence sequence,
                                       request_route::merge_function merge,
                                       const std::function<void(message::Request::Builder)>& fill,
                                       const submit_options& request_options) {
  auto copy = std::make_unique<capnp::MallocMessageBuilder>();
  auto request = copy->initRoot<message::Request>();
  fill(request);

  // The merge is the service's code too, and may have crashed a node before.
  const auto merging =
      running_work::of_request(intern_handler_label("merge of replies of " + options_.service), {},
                               sender_id{request.getSender()}, request.getBody());
  if (auto parked = check_parked(*node_, merging)) {
    reject(sequence, parked->reason, parked->text());
    return false;
  }

  auto& scatter = scatters_[sequence];
  scatter.merge = std::move(merge);
  scatter.merging = merging;
  scatter.replies.resize(partitions_);
  scatter.outstanding = partitions_;
  scatter.options = request_options;
  if (!options_.keeps_pipelines) scatter.held = std::move(copy);
  return true;
}

/// Sends a scatter to the remaining partitions, after its canary has succeeded.
void partitioned_client::submit_to_other_partitions(request_sequence sequence,
                                                    scatter_request& scatter) {
  // The last outcome may come within this loop, and destroys `scatter`.
  const auto held = std::move(scatter.held);
  const auto request_options = scatter.options;
  const auto request = held->getRoot<message::Request>().asReader();
  const auto fill = [&](std::size_t, message::Request::Builder out) {
    out.setType(request.getType());
    out.getBody().set(request.getBody());
    out.setIdempotencyKey(request.getIdempotencyKey());
    out.setUser(request.getUser());
    out.setEndUser(request.getEndUser());
    out.setSender(request.getSender());
    out.setFlow(request.getFlow());
    out.setCaller(request.getCaller());
    if (request.hasTrace()) out.setTrace(request.getTrace());
  };

  // Partition 0 was the canary. Each other partition gets a batch of this one request.
  constexpr std::size_t header_words = 64;
  for (std::uint32_t partition = 1; partition < partitions_; ++partition) {
    const routed_position only{.partition = partition, .position = 0};
    submit_to_partition({&only, 1}, sequence, fill, header_words + request.totalSize().wordCount,
                        request_options);
  }
}

void partitioned_client::collect_reply(scatter_request& scatter, std::uint32_t partition,
                                       const outcome& result) {
  --scatter.outstanding;
  if (result.kind == outcome_kind::done) {
    ++scatter.succeeded;
    scatter.replies[partition] = result.whole_reply();
    // The merged reply is as stale as its stalest part.
    if (scatter.age && result.age)
      scatter.age = std::max(*scatter.age, *result.age);
    else
      scatter.age.reset();
    return;
  }

  // Keep the worst failure: an unknown outcome outweighs any rejection.
  if (scatter.worst_outcome == outcome_kind::unknown) return;
  scatter.worst_outcome = result.kind;
  scatter.reason = result.reason;
  scatter.text = group_name(options_.service, {partition, partitions_}) + ": " + result.text;
  scatter.code = result.code();
}

/// Merges the replies of a scatter, or reports its worst failure.
void partitioned_client::finish_scatter(request_sequence sequence, scatter_request scatter) {
  std::string merged;
  if (!scatter.worst_outcome) {
    try {
      // The merge may have been parked while the partitions were working.
      const unparked_scope running{*node_, scatter.merging};
      merged = scatter.merge({scatter.replies.begin(), scatter.replies.end()});
    } catch (const parked_error& parked) {
      scatter.worst_outcome = outcome_kind::unknown;
      scatter.reason = parked.reason;
      scatter.text = parked.what();
    } catch (const kj::Exception& e) {
      scatter.worst_outcome = outcome_kind::unknown;
      scatter.reason = message::Reason::MALFORMED;
      scatter.text =
          std::string{"cannot merge the replies of the partitions: "} + e.getDescription().cStr();
    }
  }

  outcome combined{.kind = outcome_kind::done, .text = {}, .reply = merged, .age = scatter.age};
  if (scatter.worst_outcome) {
    // The outcome of a failure carries its error code in `reply`.
    combined = {.kind = *scatter.worst_outcome,
                .reason = scatter.reason,
                .text = scatter.text,
                .reply = scatter.code};

    // A rejection would promise that nothing was executed.
    if (scatter.succeeded > 0) {
      combined.kind = outcome_kind::unknown;
      combined.text = std::to_string(scatter.succeeded) + " of " + std::to_string(partitions_) +
                      " partitions executed the request; " + scatter.text;
    }
  }
  deliver(sequence, combined);
}

}  // namespace understudy
