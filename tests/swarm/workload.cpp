#include "tests/swarm/workload.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "messages/text.hpp"
#include "runtime/core/users/idempotency_key.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/service/hidden_keys.hpp"

#include <fmt/ranges.h>

namespace understudy::swarm {
namespace {

/// Bounds the large values of a run, so that a move at the lowest rate ends in reasonable time.
constexpr std::size_t padded_bytes_max = 600'000;

void write_command(kv::Command::Builder command, const names& words) {
  auto arguments = command.initArguments(static_cast<unsigned>(words.size()));
  for (unsigned i = 0; i < arguments.size(); ++i) arguments.set(i, data_of(words[i]));
}

/// Outlasts every run, also with all its clock jumps.
constexpr std::chrono::milliseconds endless_lifetime = std::chrono::days{1000};

/// Returns the keys that the kv command `words` may change, each with the effect on that key.
std::vector<std::pair<std::string, key_effect>> key_effects_of(const names& words) {
  using enum key_effect;
  const auto& command = words[0];
  if (command == "SET") return {{words[1], words.size() == 5 ? set_expiring : set}};
  if (command == "MSET") return {{words[1], set}, {words[3], set}};
  if (command == "APPEND") return {{words[1], append}};
  if (command == "INCR") return {{words[1], increment}};
  if (command == "PERSIST") return {{words[1], renew}};
  if (command == "PEXPIRE")
    return {{words[1], std::stoll(words[2]) == endless_lifetime.count() ? renew : expire}};
  if (command == "RENAME") return {{words[1], erase}, {words[2], move_in}};
  std::vector<std::pair<std::string, key_effect>> effects;
  for (std::size_t i = 1; (command == "DEL" || command == "GETDEL") && i < words.size(); ++i)
    effects.emplace_back(words[i], erase);
  return effects;
}

bool has_changed_keys(kv::Reply::Reader reply) {
  return !reply.isNil() && !reply.isError() && !(reply.isInteger() && reply.getInteger() == 0);
}

template <class Fill>
call_result<message::OperatorReply> call_as_operator(deployment& cluster, const std::string& node,
                                                     const std::string& key, Fill fill) {
  return cluster.client(node).call<message::OperatorRequest, message::OperatorReply>(
      service_ref{"shop"}, [&](auto request) {
        request.setPartition(partition_of(key, cluster.config().find_service("shop")->partitions));
        fill(request);
      });
}

/// Returns the request for the command `words`, as the Redis frontend sends it.
simulated_client::request_builder request_for(const names& words) {
  return [words](message::Request::Builder out) {
    out.setType(capnp::typeId<kv::Command>());
    out.setAcceptsTail(true);
    write_command(out.getBody().initAs<kv::Command>(), words);
  };
}

}  // namespace

call_result<message::OperatorReply> fail_journey(deployment& cluster, const std::string& node,
                                                 const std::string& key, bool abandons) {
  return call_as_operator(cluster, node, key, [&](auto request) {
    auto order = request.initFail();
    order.setEntity("journey");
    order.setKey(data_of(key));
    order.setReason("by hand");
    order.setAbandons(abandons);
  });
}

call_result<message::OperatorReply> retry_effects(deployment& cluster, const std::string& node,
                                                  const std::string& key, const char* effect) {
  return call_as_operator(cluster, node, key, [&](auto request) {
    request.setCountMax(1000);
    request.initRetry().setService("shop");
    request.getRetry().setReceiver(effect);
  });
}

std::string group_of(const deployment& cluster, const std::string& service, std::string_view key) {
  if (key.starts_with('{')) key = key.substr(1, key.find('}') - 1);
  const auto count = cluster.config().find_service(service)->partitions;
  return group_name(service, {partition_of(key, count), count});
}

call_result<kv::Reply> call_kv(simulated_client& client, const names& words,
                               const submit_options& options) {
  return client.call_any<kv::Reply>(request_for(words), options);
}

std::int64_t number_in(kv::Reply::Reader reply) {
  if (reply.isNil()) return 0;
  return reply.isInteger() ? reply.getInteger() : std::stoll(std::string{text_of(reply.getBulk())});
}

struct workload::kind {
  std::string name;
  std::string group;  ///< The service or singleton.
  void (workload::*send)(request);
  bool needs_leader = false;
  bool spans_absence = false;
};

struct workload::request {
  const kind* of;
  std::uint64_t id;
  std::string node;
  duration handler_time;
  Job::Ending ending = Job::Ending::SUCCEED;
  submit_options options = {};
};

const std::vector<workload::kind>& workload::table() {
  static const std::vector<kind> rows{{"kv_tallies", "kv", &workload::send_tally},
                                      {"registers", "kv", &workload::send_register},
                                      {"pipelines", "kv", &workload::send_pipeline},
                                      {"renewals", "kv", &workload::send_renewal, false, true},
                                      {"reminders", "shop", &workload::send_reminder, false, true},
                                      {"tallies", "shop", &workload::send_tally},
                                      {"watches", "shop", &workload::send_watch},
                                      {"messages", "shop", &workload::send_background},
                                      {"timers", "shop", &workload::send_background},
                                      {"effects", "shop", &workload::send_background},
                                      {"late_replies", "shop", &workload::send_background, true},
                                      {"fan_outs", "shop", &workload::send_background, true},
                                      {"steps", "shop", &workload::send_background, true},
                                      {"journeys", "shop", &workload::send_journey, true},
                                      {"pending_retry", "shop", &workload::send_operator_retry},
                                      {"stateless", "echo", &workload::send_unreplicated},
                                      {"idempotent", "echo", &workload::send_unreplicated},
                                      {"singleton", "desk", &workload::send_unreplicated}};
  return rows;
}

names workload::kinds(const cluster_config& config, bool spans_absence) {
  names found;
  for (const auto& each : table())
    if (const auto* service = config.find_service(each.group);
        each.spans_absence == spans_absence &&
        (service
             ? !each.needs_leader || service->replication == replication_pattern::leader_follower
             : config.find_singleton(each.group) != nullptr))
      found.push_back(each.name);
  return found;
}

names workload::habits() {
  return {"rejections", "exceptions",   "slow_handlers", "retries",    "levels",
          "sessions",   "large_values", "hot_key",       "read_backs", "aimed",
          "timeouts",   "end_users",    "parallel",      "intruders"};
}

workload::workload(deployment& cluster, const scenario& plan, client_record& record)
    : cluster_(cluster),
      plan_(plan),
      record_(record),
      random_(choices{plan.seed}.stream("workload")) {}

void workload::start_load() {
  has_started_load_ = true;
  const duration longest = cluster_.config().timing.request_timeout / 4;
  const auto total = plan_.length * plan_.load * plan_.file.nodes.size();
  const auto mean = std::chrono::duration_cast<duration>(total / std::max(plan_.requests, 1));
  for (int sent = 0; sent < plan_.requests; sent += plan_.burst)
    cluster_.world().after(draw_arrival(), [this, longest, mean] {
      for (int i = 0; i < std::min(plan_.burst, plan_.requests); ++i)
        send_one(random_.between(
            0s, shows("slow_handlers", 0.005) ? longest : std::min(2 * mean, longest)));
    });
}

/// Aims at the moments just before and after a fault, where a uniform load has few requests.
duration workload::draw_arrival() {
  if (plan_.faults.empty() || !shows("aimed", 0.8)) return random_.between(0s, plan_.length);
  const auto target = one_of(random_, plan_.faults);
  const auto moment =
      target.at +
      (target.at + target.lasts < plan_.length && random_.bernoulli(0.3) ? target.lasts : 0s);
  const auto spread = plan_.length / (1 << random_.between(4, 13));
  return std::clamp<duration>(moment + random_.between(0s, spread) - spread / 2, 0s, plan_.length);
}

void workload::send_one(duration handler_time) {
  const auto nodes = cluster_.reachable();
  if (plan_.work.empty() || nodes.empty()) return;
  const auto& chosen = *std::ranges::find(table(), one_of(random_, plan_.work), &kind::name);
  if (chosen.spans_absence && !has_started_load_) return;  // The cluster must still come to rest.
  request next{&chosen, ++last_id_, one_of(random_, nodes), handler_time};
  if (shows("rejections", 0.15)) next.ending = Job::Ending::REJECT;
  // An exception restarts a plain actor, and ends as unknown. actor_trial draws such exceptions.
  const bool is_for_actor = chosen.group == "desk" || chosen.group == "echo";
  if (shows("exceptions", 0.1) && !is_for_actor) next.ending = Job::Ending::CRASH;
  (this->*chosen.send)(std::move(next));
}

// -- The parts of a request

bool workload::shows(std::string_view habit, double probability) {
  return plan_.has_habit(habit) && random_.bernoulli(probability);
}

void workload::draw_levels(request& next, const service_config& service, bool is_read) {
  using level = read_policy::kind;
  const bool is_leaderless = service.replication == replication_pattern::leaderless;
  if (shows("levels", 0.6)) {
    next.options.acknowledge =
        one_of<acknowledgement>(random_, {acknowledgement::async, acknowledgement::quorum,
                                          acknowledgement::quorum, acknowledgement::all});
    const auto mode =
        one_of<level>(random_, {is_leaderless ? level::quorum : level::linearizable, level::quorum,
                                level::bounded, level::local, level::all});
    if (is_leaderless || (is_read && mode != level::all &&
                          service.replication == replication_pattern::leader_follower))
      next.options.reads = {
          mode, mode == level::bounded ? one_of<duration>(random_, {0ms, 20ms, 300ms}) : 0ms};
  }
  next.options.read_only = is_read && random_.bernoulli(0.5);
}

/// Returns the weakest levels that `sent` may have had. Call once the request has ended, because
/// the node that executes it decides on the default levels, and may restart with other settings.
default_levels workload::levels_of(const request& sent, duration invoked_at) const {
  auto levels = cluster_.weakest_levels(sent.of->group, invoked_at);
  levels.acknowledge = sent.options.acknowledge.value_or(levels.acknowledge);
  const bool is_leaderless = cluster_.config().find_service(sent.of->group)->replication ==
                             replication_pattern::leaderless;
  const bool has_level = sent.options.reads.mode != read_policy::kind::configured;
  if (has_level)
    levels.reads = sent.options.reads;
  else if (!is_leaderless)
    levels.reads = {read_policy::kind::linearizable};
  // A leader confirms an explicit `linearizable` or `quorum` with a majority, even under `async`.
  if (has_level && !is_leaderless && levels.reads.allows_writes())
    levels.acknowledge = std::max(levels.acknowledge, acknowledgement::quorum);
  return levels;
}

std::string workload::padding() {
  if (!shows("large_values", 0.2) || padded_bytes_ >= padded_bytes_max) return {};
  const auto size = one_of<std::size_t>(random_, {500, 500, 5000, 5000, 20'000, 80'000});
  padded_bytes_ += size;
  return std::string(size, 'x');
}

void workload::fill_job(Job::Builder job, const request& next, bool may_pad) {
  job.setId(next.id);
  job.setMicros(static_cast<std::uint32_t>(next.handler_time / 1us));
  job.setEnding(next.ending);
  job.setTag(tag_of(next.id));
  if (may_pad) job.setPadding(data_of(padding()));
}

/// Gives the time and the ending to the first handler, or to the background work.
void workload::fill_start(Start::Builder start, const request& next) {
  const auto& name = next.of->name;
  const bool is_deferred = random_.bernoulli(0.5) && name != "timers" && name != "fan_outs";
  const request plain{next.of, next.id, next.node, {}};
  fill_job(start.initJob(), is_deferred ? plain : next);
  fill_job(start.initBackground(), is_deferred ? next : plain, true);
  start.setWay(name == "timers"    ? Start::Way::TIMER
               : name == "effects" ? Start::Way::EFFECT
                                   : Start::Way::MESSAGE);
  start.setDelayMillis(one_of<std::uint32_t>(random_, {0, 10, 300, 2000}));
  record_.jobs[next.id].ending = start.getBackground().getEnding();
}

std::string workload::tally_key(const std::string& service) {
  const auto slot = plan_.has_habit("hot_key") ? 0 : random_.between(0, 7);
  for (int generation = 0;; ++generation)
    if (auto key = fmt::format("t{}.{}", slot, generation);
        !record_.tallies[{service, key}].is_full())
      return key;
}

template <class Reply, class F>
void workload::track(const request& sent, const call_result<Reply>& call, F on_outcome) {
  ++record_.pending;
  call.then([this, sent, on_outcome](const call_result<Reply>& ended) {
    --record_.pending;
    if (is_handler_rejection(ended.reason()) && ended.rejected() &&
        ended.error_message() == "the job asks for a rejection" &&
        ended.error_code() != "asked_for")
      cluster_.world().after({}, [this, sent] {
        cluster_.world().fail("a rejection of " + sent.of->name + " has lost its code");
      });
    // The clients never reuse a key for another request, and set no precondition.
    if (ended.rejected() && sent.options.idempotency_key != 0 &&
        (ended.http_status() == 400 || ended.http_status() == 412))
      cluster_.world().after({}, [this, text = ended.error_message()] {
        cluster_.world().fail("a request that may have run under its key is rejected: " + text);
      });
    const bool is_excused = sent.options.timeout > 0ms ||
                            (plan_.expires_keys && ended.reason() == message::Reason::FORGOTTEN);
    if (ended.outcome() == outcome_kind::unknown && !is_excused && record_.first_unknown.empty())
      record_.first_unknown = fmt::format(
          "{}: {}\nthe request went to {}, and its handler takes {} ms and has the ending {}",
          sent.of->name, ended.error_message(), sent.node, sent.handler_time / 1ms,
          static_cast<int>(sent.ending));
    on_outcome(ended);
    if (ended.done())
      for (const auto& each : std::exchange(record_.on_next_done, {}))
        cluster_.world().after({}, each);
  });
}

template <class Reply>
void workload::track_job(const request& sent, const call_result<Reply>& call) {
  auto& job = record_.jobs[sent.id];
  job.kind = sent.of->name;
  job.node = job.invoked_at == duration::max() ? sent.node : "";
  job.invoked_at = std::min(job.invoked_at, cluster_.world().now());
  job.story +=
      fmt::format(" job {} at {} from {:.6f}", sent.id, sent.node, cluster_.world().now() / 1.0s);
  track(sent, call, [this, sent, &job](const call_result<Reply>& ended) {
    const bool is_durable = sent.of->group == "shop";
    if (is_durable)
      job.acknowledge = std::min(job.acknowledge, levels_of(sent, job.invoked_at).acknowledge);
    if (is_durable && job.outcome != outcome_kind::done && (ended.done() || ended.accepted()))
      ++cluster_.stats.acknowledged_writes;
    job.completed_at = cluster_.world().now();
    if (job.outcome != outcome_kind::done && !ended.rejected())
      job.outcome = ended.accepted() ? outcome_kind::done : *ended.outcome();
    job.story += fmt::format(" to {:.6f} {}", cluster_.world().now() / 1.0s, ended.error_message());
  });
}

// -- The kinds of requests

/// Sends a request or a read that the tally's allow() refuses. The audit would find an addition.
void workload::intrude(const std::string& key, const request& beside) {
  const submit_options options{
      .idempotency_key = random_.bernoulli(0.5) ? beside.id : 0,
      .on_behalf_of = principal{one_of<std::string>(random_, {"", "eve"})}};
  const auto expect_refusal = [this](const auto& ended) {
    --record_.pending;
    if (ended.done())
      cluster_.world().after({},
                             [this] { cluster_.world().fail("an intruder has passed allow()"); });
  };

  auto& client = cluster_.client(beside.node);
  ++record_.pending;
  if (random_.bernoulli(0.5))
    client
        .call<Add>(
            ref<tally>{key}, [](auto add) { add.setAmount(-1); }, options)
        .then(expect_refusal);
  else
    client.read(ref<tally>{key}, {.on_behalf_of = options.on_behalf_of}).then(expect_refusal);
}

void workload::send_tally(request next) {
  const auto key = tally_key(next.of->group);
  if (next.of->group == "shop" && shows("intruders", 0.2)) intrude(key, next);
  send_tally_to(key, random_.bernoulli(0.4), std::move(next));
}

/// Calls `send` with `next` at another random node, after `delay`.
void workload::send_later(duration delay, request next,
                          const std::function<void(const request&)>& send) {
  ++record_.pending;
  cluster_.world().after(delay, [this, next, send]() mutable {
    --record_.pending;
    const auto nodes = cluster_.reachable();
    if (nodes.empty()) return;
    next.node = one_of(random_, nodes);
    send(next);
  });
}

duration workload::draw_retry_delay() {
  return random_.between(0s, plan_.length / (1 << random_.between(2, 14)));
}

/// Gives `next` an idempotency key, and returns the retry that follows after `delay`.
workload::request workload::draw_retry(request& next, duration delay) {
  next.options.idempotency_key = next.id;
  // One end user sends most requests, and so floods a small share of memory.
  if (next.of->group == "shop" && shows("end_users", 0.8))
    next.options.on_behalf_of =
        principal{random_.bernoulli(0.6) ? "bob" : fmt::format("u{}", random_.between(0, 30))};
  if (plan_.expires_keys && random_.bernoulli(0.3)) next.options.temporary_key_seconds = 2;
  auto retry = next;
  if (retry.options.on_behalf_of && random_.bernoulli(0.3))
    retry.options.on_behalf_of->groups = {"promoted"};
  if (plan_.expires_keys) retry.options.retry_age_ms = static_cast<std::uint32_t>(delay / 1ms + 1);
  return retry;
}

void workload::send_tally_to(const std::string& key, bool is_read, request next) {
  auto& history = record_.tallies[{next.of->group, key}];
  draw_levels(next, *cluster_.config().find_service(next.of->group), is_read);
  tally_operation started{{}, is_read ? std::nullopt : std::optional{history.next_digit()}};
  if (const auto* earlier = history.last_done();
      earlier && shows("sessions", 0.4) &&
      (!earlier->session_token.empty() || !next.options.reads.allows_writes())) {
    started.follows = earlier;
    (void)apply_read_token(format_read_token(earlier->index, earlier->session_token),
                           next.options.reads);
  }
  if (shows("timeouts", 0.1))
    next.options.timeout =
        std::max(cluster_.config().timing.request_timeout / (1 << random_.between(1, 12)), 1ms);
  if (!is_read && shows("retries", 0.3)) {
    const auto delay = draw_retry_delay();
    const auto later = draw_retry(next, delay);
    started.idempotency_key = next.id;
    // The audit of watches allows no second execution.
    if (!plan_.expires_keys || next.of->group == "kv" ||
        std::ranges::count(plan_.work, "watches") == 0)
      send_later(delay, later, [this, key, started](const request& retry) {
        attempt_tally(retry, key, started);
      });
  }
  attempt_tally(next, key, started);
}

void workload::attempt_tally(const request& next, const std::string& key, tally_operation started) {
  started.node = next.node;
  started.invoked_at = cluster_.world().now();
  auto& op = record_.tallies[{next.of->group, key}].add(std::move(started));
  const auto finish = [this, &op, next, key](const auto& ended) {
    op.completed_at = cluster_.world().now();
    op.outcome = *ended.outcome();
    op.error = ended.error_message();
    op.is_forgotten = ended.reason() == message::Reason::FORGOTTEN;
    const auto levels = levels_of(next, op.invoked_at);
    op.acknowledge = levels.acknowledge;
    op.reads = levels.reads;
    if (!ended.done()) return;
    if (op.digit) ++cluster_.stats.acknowledged_writes;
    op.value = number_in(ended.reply());
    op.index = ended.index();
    op.session_token = ended.session_token();
    if (shows("read_backs", 0.3))
      send_later(1us, {next.of, ++last_id_, {}, {}},
                 [this, key](const request& read) { send_tally_to(key, true, read); });
  };
  auto& client = cluster_.client(next.node);
  const auto amount = tally_history::amount_of(op.digit.value_or(0));
  op.request = next.of->group == "kv" ? fmt::format("INCRBY {} {}", key, amount) : tag_of(next.id);
  if (next.of->group == "kv")
    return track(
        next,
        call_kv(client, op.digit ? names{"INCRBY", key, std::to_string(amount)} : names{"GET", key},
                next.options),
        finish);
  const auto fill_add = [&](Add::Builder add) {
    fill_job(add.initJob(), next);
    add.setAmount(amount);
  };
  const auto fill_get = [&](Get::Builder get) { fill_job(get.initJob(), next); };
  track(next,
        op.digit ? client.call<Add>(ref<tally>{key}, fill_add, next.options)
                 : client.call<Get>(ref<tally>{key}, fill_get, next.options),
        finish);
}

/// `token` is the token of the value that `words` stores.
void workload::track_key_writes(
    const request& sent, const names& words, std::uint64_t token,
    const call_result<kv::Reply>& call,
    const std::function<void(const call_result<kv::Reply>&)>& on_outcome) {
  std::vector<key_write*> writes;
  for (const auto& [key, effect] : key_effects_of(words))
    writes.push_back(&record_.keys[key].add({effect,
                                             token + writes.size(),
                                             fmt::format("{}", fmt::join(words, " ")),
                                             sent.id,
                                             {.group = group_of(cluster_, "kv", key),
                                              .from = cluster_.world().now(),
                                              .node = sent.node}}));
  track(sent, call, [this, sent, writes, on_outcome](const call_result<kv::Reply>& ended) {
    if (on_outcome) on_outcome(ended);
    for (auto* each : writes) {
      each->span.level = levels_of(sent, each->span.from).acknowledge;
      each->outcome = ended.done() && !has_changed_keys(ended.reply()) ? outcome_kind::rejected
                                                                       : *ended.outcome();
      if (each->outcome != outcome_kind::done) continue;
      each->span.until = cluster_.world().now();
      ++cluster_.stats.acknowledged_writes;
    }
  });
}

void workload::send_register(request next) {
  auto& op = record_.registers.emplace_back();
  op.process = static_cast<std::int64_t>(next.id);
  op.key = fmt::format("r{}", record_.registers.size() / 12);
  op.time_ns = cluster_.world().now().count();
  names words{one_of<std::string>(random_, {"GET", "GET", "SET", "APPEND", "DEL"}), op.key};
  op.f = words[0] == "GET" ? "get" : words[0] == "APPEND" ? "append" : "put";
  if (words[0] == "SET" || words[0] == "APPEND")
    op.input = words.emplace_back(key_history::item_with(next.id));
  next.options.acknowledge = acknowledgement::quorum;
  const auto call = call_kv(cluster_.client(next.node), words, next.options);
  track_key_writes(next, words, next.id, call, [this, &op](const call_result<kv::Reply>& ended) {
    using checkers::operation_outcome;
    op.completed_ns = cluster_.world().now().count();
    op.outcome = ended.done()       ? operation_outcome::done
                 : ended.rejected() ? operation_outcome::failed
                                    : operation_outcome::open;
    if (ended.done() && ended.reply().isBulk())
      op.output = std::string{text_of(ended.reply().getBulk())};
  });
}

/// Moves on to new keys now and then, so that many writes are the last ones to their key.
void workload::send_pipeline(request next) {
  std::vector<simulated_client::request_builder> builders;
  std::vector<std::pair<names, std::uint64_t>> commands;
  const auto generation = pipelines_++ / (plan_.has_habit("hot_key") ? 200 : 10);
  for (auto count = random_.between(1, 6); count > 0; --count) {
    const auto key = fmt::format("{{p{}}}{}", random_.between(0, 5), generation);
    const auto millis = one_of<std::string>(random_, {"1", "200", "3000"});
    const auto token = std::exchange(last_id_, last_id_ + 2) + 1;
    const auto value = key_history::number_with(token);
    auto words = one_of<names>(
        random_, {{"SET", key, value},
                  {"SET", key, value, "PX", millis},
                  {"SET", key, value, "NX"},
                  {"MSET", key, value, key + "b", key_history::number_with(token + 1)},
                  {"INCR", key},
                  {"PEXPIRE", key, millis},
                  {"PERSIST", key},
                  {"DEL", key, key + "b"},
                  {"GETDEL", key},
                  {"RENAME", key, key + "b"},
                  {"GET", key},
                  {"DBSIZE"},
                  {"SCAN", "0"}});
    if (words[0] == "SET") words[2] += padding();
    builders.push_back(request_for(words));
    commands.emplace_back(std::move(words), token);
  }
  const auto calls = cluster_.client(next.node).pipeline<kv::Reply>(builders);
  for (std::size_t i = 0; i < calls.size(); ++i)
    track_key_writes(next, commands[i].first, commands[i].second, calls[i]);
}

/// Stores a key, and later renews or deletes that key through any node.
void workload::send_renewal(request next) {
  const auto key = fmt::format("n{}", next.id);
  const auto send = [this, token = next.id](request sent, const names& words) {
    sent.id = ++last_id_;
    draw_levels(sent, *cluster_.config().find_service("kv"), false);
    track_key_writes(sent, words, token, call_kv(cluster_.client(sent.node), words, sent.options));
  };
  const auto later = one_of<names>(
      random_,
      {{"PERSIST", key}, {"PEXPIRE", key, std::to_string(endless_lifetime.count())}, {"DEL", key}});
  names first{"SET", key, key_history::number_with(next.id)};
  if (later[0] != "DEL") first.insert(first.end(), {"PX", std::to_string(long_lifetime.count())});
  send(next, first);
  send_later(random_.between(0s, plan_.length / 2), next,
             [send, later](const request& again) { send(again, later); });
}

/// Sets a timer, and usually cancels that timer later through any node.
void workload::send_reminder(request next) {
  record_.jobs[next.id].key = std::to_string(next.id);
  draw_levels(next, *cluster_.config().find_service("shop"), false);
  const auto fill = [&](Arm::Builder out) {
    fill_job(out.initJob(), next);
    out.setDelayMillis(long_lifetime.count());
    // Even a request that is executed only after the absence must not leave a timer behind.
    out.setLatestMillis(sim::clock_state::wall_start_ms +
                        (cluster_.world().now() + long_lifetime) / 1ms);
  };
  track_job(next, cluster_.client(next.node).call<Arm>(ref<reminder>{std::to_string(next.id)}, fill,
                                                       next.options));
  if (random_.bernoulli(0.8))
    send_later(random_.between(0s, plan_.length / 2), next,
               [this](const request& again) { cancel_reminder(again, again.id); });
}

void workload::cancel_reminder(request next, std::uint64_t id) {
  const auto key = std::to_string(id);
  next.id = ++last_id_;
  auto& recorded = record_.jobs.at(id).cancellation;
  recorded = {next.id,
              {.group = group_of(cluster_, "shop", key),
               .from = cluster_.world().now(),
               .node = next.node}};
  const auto call = cluster_.client(next.node).call<Disarm>(
      ref<reminder>{key}, [&](auto out) { fill_job(out.initJob(), next); }, next.options);
  track(next, call, [this, next, &recorded](const call_result<Total>& ended) {
    if (ended.rejected() || (ended.done() && ended.reply().getValue() == 0))
      return recorded.reset();
    if (!ended.done()) return;
    recorded->is_done = true;
    recorded->span.until = cluster_.world().now();
    recorded->span.level = levels_of(next, recorded->span.from).acknowledge;
    ++cluster_.stats.acknowledged_writes;
  });
}

void workload::send_background(request next) {
  draw_levels(next, *cluster_.config().find_service("shop"), false);
  const auto body = std::make_shared<capnp::MallocMessageBuilder>(64);
  fill_start(body->initRoot<Start>(), next);
  const auto attempt = [this, body](const request& sent) {
    attempt_background(sent, body->getRoot<Start>());
  };
  if (shows("retries", 0.3)) {
    const auto delay = draw_retry_delay();
    const auto later = draw_retry(next, delay);
    // The audit allows no second execution. An open request prevents one without the key.
    if (!plan_.expires_keys || next.of->name == "late_replies" || next.of->name == "steps")
      send_later(delay, later, attempt);
  }
  attempt(next);
}

void workload::attempt_background(const request& next, Start::Reader start) {
  auto& client = cluster_.client(next.node);
  const auto key = std::to_string(plan_.has_habit("hot_key") ? 0 : next.id % 8);
  const auto fill = [&](auto out) { out.setStart(start); };
  record_.jobs[next.id].key = next.of->name == "steps" ? std::to_string(next.id) : key;
  if (next.of->name == "late_replies")
    track_job(next, client.call<Await>(ref<board>{key}, fill, next.options));
  else if (next.of->name == "fan_outs")
    track_job(next, client.call<Publish>(ref<board>{key}, fill, next.options));
  else if (next.of->name == "steps")
    track_job(next, client.call<Await>(ref<saga>{std::to_string(next.id)}, fill, next.options));
  else
    track_job(next, client.call<Publish>(ref<courier>{key}, fill, next.options));
}

void workload::send_journey(request next) {
  record_.jobs[next.id].key = std::to_string(next.id);
  next.options.idempotency_key = next.id;
  track_job(next, cluster_.client(next.node).call<Await>(
                      ref<journey>{std::to_string(next.id)},
                      [&](auto out) { fill_start(out.initStart(), next); }, next.options));
  if (random_.bernoulli(0.5))
    send_later(draw_retry_delay(), next, [this](const request& placed) { cancel_journey(placed); });
}

/// Uses `entities fail [--abandon]`, `entities send --key`, or the request behind a DELETE.
void workload::cancel_journey(const request& placed) {
  const auto key = std::to_string(placed.id);
  const auto send_message = [&](message::OperatorRequest::Builder out) {
    auto order = out.initSend();
    order.setId("cancel");
    order.setEntity("journey");
    order.setKey(data_of(key));
    order.setType(capnp::typeId<Cancel>());
    order.setBody(data_of(entities::serialize<Cancel>([](auto) {})));
    order.setRatePerSecond(1);
  };
  const auto cancel_request = [&](message::Invoke::Builder out) {
    out.setEntity("journey");
    out.setKey(data_of(key));
    out.setType(capnp::typeId<Await>());
    out.setResume('k' + entities::sortable_hex(idempotency_key_of("", "", key)));
    out.setCancels(true);
  };
  const auto ignore = [](const auto&) {};
  switch (random_.between(0, 3)) {
    case 0: return track(placed, fail_journey(cluster_, placed.node, key), ignore);
    case 1:
      return track(placed, call_as_operator(cluster_, placed.node, key, send_message), ignore);
    case 2:
      record_.jobs.at(placed.id).may_be_abandoned = true;
      // Only a second command finds the undos that the first one has started.
      if (random_.bernoulli(0.5))
        send_later(draw_retry_delay(), placed,
                   [this](const request& again) { cancel_journey(again); });
      return track(placed, fail_journey(cluster_, placed.node, key, /*abandons=*/true), ignore);
    default:
      track(placed,
            cluster_.client(placed.node)
                .call<message::Invoke, message::LateReply>(service_ref{"shop"}, cancel_request),
            ignore);
  }
}

void workload::send_operator_retry(request next) {
  track(next, retry_effects(cluster_, next.node, std::to_string(next.id), "bank"),
        [](const auto&) {});
}

void workload::send_watch(request next) {
  // A node without a replica polls for each watch, so many watches would dominate the run.
  if (!random_.bernoulli(
          1.0 / static_cast<double>(1 + record_.watches.size() * record_.watches.size() * 4)))
    return send_tally(std::move(next));
  auto& watch = record_.watches.emplace_back(
      recorded_watch{next.node, cluster_.world().node(next.node).start_count(), tally_key("shop")});
  watch.handle = cluster_.client(next.node).watch(
      ref<tally>{watch.key},
      [&watch](Tally::Reader total) { watch.values.push_back(total.getValue()); });
}

void workload::send_unreplicated(request next) {
  auto& client = cluster_.client(next.node);
  const auto fill = [&](auto out) { fill_job(out.initJob(), next, true); };
  if (next.of->name == "singleton")
    track_job(next, client.call<Once>(ref<desk>{}, fill));
  else if (next.of->name == "stateless")
    track_job(next, client.call<Once>(ref<echo>{}, fill));
  else
    track_job(next, client.call<Repeatable>(ref<echo>{}, fill));
}

}  // namespace understudy::swarm
