#include "apps/kv/frontend/request_batcher.hpp"

#include <understudy/record.hpp>

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/routing.hpp"
#include "apps/kv/scans/keyspace.hpp"

#include <algorithm>

namespace kv {

namespace {

using understudy::message::Reason;

/// Returns the read consistency for a command of `client`.
understudy::read_policy read_policy_for(const session& client, bool read_only, bool leaderless) {
  // Only a leaderless service applies a weak read level to writes. Elsewhere, a stale read after
  // WATCH could make EXEC write a value that is derived from older data than WATCH has seen.
  if (!leaderless && !client.reads.allows_writes() && (!read_only || client.watched.size() > 0))
    return {};
  auto reads = client.reads;
  if (reads.mode != understudy::read_policy::kind::bounded) return reads;
  reads.min_index = client.seen_index;
  reads.min_vector = client.seen_versions;
  return reads;
}

/// Returns a flow for each command, with a subflow for each connection.
understudy::request_source flow_of(client_id id, const session& client,
                                   understudy::request_series command) {
  return {.holder = {understudy::share_id::user_of(client.login.user)},
          .flow = static_cast<std::uint32_t>(command.value),
          .subflow = static_cast<std::uint16_t>(id),
          .caller = id,
          .sender = client.sender()};
}

/// Ignores `min_index`, because a batch uses the maximum over its commands.
bool can_share_batch(const understudy::read_policy& x, const understudy::read_policy& y) {
  return x.mode == y.mode && x.staleness == y.staleness && x.min_vector == y.min_vector;
}

}  // namespace

std::string error_reply_for(const understudy::outcome& outcome, bool read_only) {
  const bool timed_out =
      outcome.kind == understudy::outcome_kind::unknown || outcome.reason == Reason::TIMED_OUT;
  if (timed_out && read_only && outcome.reason == Reason::UNREACHABLE)
    return "TRYAGAIN the command failed and changed nothing (" + outcome.text + ")";
  if (timed_out && read_only)
    return "TRYAGAIN the command timed out and changed nothing (" + outcome.text + ")";
  if (outcome.kind == understudy::outcome_kind::unknown)
    return "UNKNOWN the outcome is not known: the command may or may not have been executed (" +
           outcome.text + ")";
  switch (outcome.reason) {
    case Reason::OVERLOADED: return "BUSY " + outcome.text + "; the command was not executed";
    case Reason::FROZEN: return "FROZEN " + outcome.text;
    case Reason::RESTORING: return "LOADING " + outcome.text;
    case Reason::DISK_FULL:
      return "MISCONF no space left on disk: writes are rejected until space is freed (" +
             outcome.text + ")";
    case Reason::OUT_OF_MEMORY:  // Client libraries recognize the text of Redis.
      return "OOM command not allowed when used memory > 'maxmemory' (" + outcome.text + ")";
    case Reason::FAILED:
    case Reason::UNPROCESSABLE:
    case Reason::FORBIDDEN:
    case Reason::INTERNAL_ERROR:
    case Reason::PARKED:
    case Reason::MALFORMED:
    case Reason::UNKNOWN_TYPE: return "ERR " + outcome.text;
    default: return "TRYAGAIN " + outcome.text + "; the command was not executed";
  }
}

std::span<const std::string_view> request_batcher::open_batch::arguments_of(
    std::size_t position) const {
  const auto begin = position == 0 ? 0 : argument_ends[position - 1];
  return std::span{arguments}.subspan(begin, argument_ends[position] - begin);
}

void request_batcher::open_batch::clear() {
  origins.clear();
  series.clear();
  flows.clear();
  arguments.clear();
  argument_ends.clear();
  routes.clear();
  transactions.clear();
  words = read_write_prefix = 0;
  has_reads = has_writes = false;
  options.reads.min_index = {};
}

bool request_batcher::add(request_origin origin, connection& source,
                          std::span<const std::string_view> arguments, const transaction* executed,
                          understudy::request_series series) {
  understudy::request_route route;
  if (origin.is_keyspace)
    route = understudy::route_of(keyspace_key_set(), partitions_);
  else if (partitions_ > 1)
    route = executed != nullptr ? executed->route(partitions_) : route_of(arguments, partitions_);
  if (!route.error.empty() && !origin.is_scan) return false;
  const bool read_only =
      origin.is_scan || origin.is_keyspace || source.current_command().has(command::readonly);
  adopt_options(source.client_session(), read_only);
  if (executed != nullptr) {
    open_.transactions.emplace(open_.origins.size(), executed);
    open_.words += executed->size_in_words();
  }
  // The commands of a pipeline must keep their order, so all get the flow of the first command.
  const bool is_pipelined = !open_.origins.empty() && open_.origins.back().client == origin.client;
  open_.flows.push_back(is_pipelined ? open_.flows.back()
                                     : flow_of(origin.client, source.client_session(), series));
  open_.origins.push_back(origin);
  open_.series.push_back(series);
  open_.has_writes = open_.has_writes || !read_only;
  if (!read_only && open_.has_reads && origin.slot > 0)
    open_.read_write_prefix = open_.origins.size();
  open_.has_reads = open_.has_reads || read_only || executed != nullptr;
  // If the estimate is too low, the batch gets a second segment, where each pointer costs a lookup.
  constexpr auto fixed_words =
      capnp::sizeInWords<understudy::message::Request>() + capnp::sizeInWords<Command>();
  open_.words += fixed_words + arguments.size();
  for (const auto argument : arguments) {
    open_.arguments.push_back(argument);
    open_.words += argument.size() / sizeof(capnp::word) + 1;
  }
  open_.argument_ends.push_back(open_.arguments.size());
  if (partitions_ > 1) open_.routes.push_back(std::move(route));
  return true;
}

/// A flush here never splits the commands of one client, because a client's options do not change
/// while the client has commands in flight.
void request_batcher::adopt_options(const session& client, bool read_only) {
  auto reads = read_policy_for(client, read_only, leaderless_);
  auto& shared = open_.options;
  if (shared.acknowledge == client.acknowledge && can_share_batch(shared.reads, reads)) {
    shared.reads.min_index = std::max(shared.reads.min_index, reads.min_index);
    return;
  }
  flush();
  shared.acknowledge = client.acknowledge;
  shared.reads = std::move(reads);
}

void request_batcher::fill_request(std::size_t position,
                                   understudy::message::Request::Builder request) const {
  if (!open_.transactions.empty())
    if (const auto entry = open_.transactions.find(position); entry != open_.transactions.end()) {
      request.setType(capnp::typeId<Transaction>());
      return entry->second->fill(request.getBody().initAs<Transaction>());
    }
  if (open_.origins[position].is_keyspace) {
    request.setType(capnp::typeId<Keyspace>());
    request.getBody().initAs<Keyspace>();
    return;
  }
  request.setType(capnp::typeId<Command>());
  const auto arguments = open_.arguments_of(position);
  const auto count = static_cast<unsigned>(arguments.size());
  constexpr unsigned single_key_arguments_max = 6;  // Longer commands usually have several keys.
  if (count > 1 && count <= single_key_arguments_max)
    request.setKeyHash(understudy::key_hash(arguments[1]));
  auto list = request.getBody().initAs<Command>().initArguments(count);
  for (unsigned i = 0; i < count; ++i) list.set(i, data_of(arguments[i]));
}

/// Returns one flag for each command of the read-write prefix. The flag is true if the same client
/// writes the command's keys later in this batch.
std::vector<bool> request_batcher::find_overwritten() const {
  std::vector<bool> overwritten(open_.read_write_prefix);
  pipeline_write_tracker later;
  for (auto i = overwritten.size(); i-- > 0;) {
    overwritten[i] = later.prepend(open_.arguments_of(i));
    if (i > 0 && open_.origins[i - 1].client != open_.origins[i].client) later = {};
  }
  return overwritten;
}

void request_batcher::flush() {
  if (open_.origins.empty()) return;
  const auto count = open_.origins.size();
  // A leaderless service retries a batch at another replica only if the batch is read-only.
  open_.options.read_only = leaderless_ && !open_.has_writes;
  const auto overwritten = find_overwritten();
  submitting_ = true;
  const auto first = service_->submit(
      count,
      [&](std::size_t i, auto request) {
        fill_request(i, request);
        open_.flows[i].write_to(request);
        request.setCacheReply(i < overwritten.size() && overwritten[i]);
        request.setAcceptsTail(true);
      },
      [&](std::size_t i) { return std::move(open_.routes[i]); }, open_.words + 32, open_.options,
      open_.series);
  submitting_ = false;
  submitted_.push_back({first, std::move(open_.origins), count, open_.words * sizeof(capnp::word)});
  bytes_in_flight_ += submitted_.back().bytes;
  open_.clear();
  for (const auto& [sequence, outcome] : std::exchange(postponed_, {}))
    on_outcome_(sequence, outcome);
}

std::optional<request_origin> request_batcher::resolve(understudy::request_sequence sequence,
                                                       const understudy::outcome& outcome) {
  if (submitting_) {
    // The batch's sequence numbers are not known yet. A rejection holds no view of a reply, so the
    // copy stays valid.
    postponed_.emplace_back(sequence, outcome);
    return std::nullopt;
  }
  auto batch = std::upper_bound(submitted_.begin(), submitted_.end(), sequence,
                                [](understudy::request_sequence wanted, const submitted_batch& b) {
                                  return wanted < b.first;
                                });
  if (batch == submitted_.begin()) return std::nullopt;
  --batch;
  const auto position = static_cast<std::size_t>(sequence.value - batch->first.value);
  if (position >= batch->origins.size()) return std::nullopt;
  const auto origin = batch->origins[position];
  --batch->unresolved;
  if (batch->unresolved == 0) bytes_in_flight_ -= batch->bytes;
  while (!submitted_.empty() && submitted_.front().unresolved == 0) submitted_.pop_front();
  return origin;
}

}  // namespace kv
