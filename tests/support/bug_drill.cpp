#include "tests/support/bug_drill.hpp"

#include "messages/text.hpp"
#include "runtime/live/net/http/end_user_login.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "tests/support/outside_call.hpp"

#include <fmt/format.h>

#include "messages/entity.capnp.h"

namespace understudy::fragile {

namespace {

using namespace std::chrono_literals;

constexpr duration drill_round_length = 5s;
/// After its first attempt for each key, a client repeats this many requests in each round.
constexpr std::size_t retries_per_round = 30;

}  // namespace

std::string bug_case::describe() const {
  return fmt::format("{} {} for {} of {} items", kind.name, bug == Bug::LOOP ? "hangs" : "crashes",
                     bad_items == 0 ? items : bad_items, items);
}

bug_drill::bug_drill(drill_site site, const bug_case& planted)
    : site_(std::move(site)), planted_(planted) {
  for (unsigned i = 0; i < planted.items; ++i) keys_.push_back(fmt::format("item{}", i));
  auto& release = current_release();
  release = {planted.kind.name, planted.bug};
  count_crashes();  // Earlier ones do not count.
  // The bad keys are spread among the good ones.
  for (unsigned i = 0; i < planted.bad_items; ++i)
    release.bad_keys.insert(keys_[(2 * i + 1) * planted.items / (2 * planted.bad_items)]);
  restart_all();
}

bug_drill::~bug_drill() {
  current_release().bug = Bug::NONE;
}

std::string bug_drill::version() {
  const auto& release = current_release();
  return release.bug == Bug::NONE ? "fixed" : fmt::format("faulty-{}", release.kind);
}

std::string bug_drill::handler() const {
  return fmt::format(fmt::runtime(planted_.kind.handler), site_.service);
}

std::string bug_drill::describe_crashes() const {
  const auto is_running = [this](const auto& name) { return site_.world.node(name).running(); };
  const auto name = std::ranges::find_if(site_.nodes, is_running);
  if (name == site_.nodes.end()) return {};
  const auto node = site_.world.node(*name).context();
  const auto pauses = node->crashes->pauses();
  std::string text;
  for (const auto& [crash, scope, handlers, is_evidence, is_repeat, length, key_end] : *pauses)
    text += fmt::format("\n{} ms: {} on {}, key {}, caller {:x}: scope {} for {} s",
                        (crash.at - pauses->front().crash.at) / 1ms, crash.handler,
                        node->name_of(crash.node), crash.subject.shown_key(),
                        static_cast<unsigned>(crash.subject.sender), static_cast<int>(scope),
                        length / 1s);
  return text;
}

void bug_drill::deploy_fix() {
  current_release().bug = Bug::NONE;
  restart_all();
}

void bug_drill::restart_all() {
  for (const auto& name : site_.nodes) site_.world.node(name).kill();
  for (const auto& name : site_.nodes) site_.world.node(name).start();
  round_ = 0;
  next_round_at_ = site_.world.now() + drill_round_length;
}

void bug_drill::run_for(duration length, const std::function<bool()>& is_done) {
  for (const auto end = site_.world.now() + length; site_.world.now() < end;) {
    if (site_.world.now() >= next_round_at_) run_round();
    site_.world.run_for(1s);
    count_crashes();
    collect_outcomes();
    if (is_done && is_done()) return;
  }
}

void bug_drill::count_crashes() {
  for (const auto& name : site_.nodes) {
    const auto count = site_.world.node(name).crash_count();
    auto& counted = counted_ends_.try_emplace(name, count).first->second;
    for (; counted < count; ++counted) crashes_.push_back(site_.world.now());
  }
}

std::size_t bug_drill::count_crashes_within(duration length) const {
  const auto is_early = [&](duration at) { return at < crashes_.front() + length; };
  return static_cast<std::size_t>(std::ranges::count_if(crashes_, is_early));
}

std::vector<std::string> bug_drill::waiting_keys(bool only_good) const {
  const auto& release = current_release();
  if (!planted_.kind.has_key)
    return release.passed_keys.empty() ? std::vector<std::string>{""} : std::vector<std::string>{};
  auto waiting = keys_;
  std::erase_if(waiting, [&](const std::string& key) {
    return release.passed_keys.contains(key) || (only_good && release.bad_keys.contains(key));
  });
  return waiting;
}

void bug_drill::collect_outcomes() {
  const auto& bad_keys = current_release().bad_keys;
  std::erase_if(calls_, [&](const auto& each) {
    const auto& [key, call] = each;
    if (!call.state()->is_complete()) return false;
    if (call.done() && planted_.kind.started_by == trigger::item) triggered_keys_.insert(key);
    const bool is_good = !bad_keys.empty() && !bad_keys.contains(key);
    if (is_good && call.state()->result().reason == message::Reason::PARKED)
      parked_good_key_ = key + ": " + call.error_message();
    return true;
  });
}

sim::node& bug_drill::next_node() {
  return site_.world.node(site_.nodes[sent_count_++ % site_.nodes.size()]);
}

void bug_drill::run_round() {
  next_round_at_ = site_.world.now() + drill_round_length;
  const auto round = round_++;
  const auto started_by = planted_.kind.started_by;
  if (started_by == trigger::start) return;
  if (started_by == trigger::stop) {
    // A node that hangs in its stop needs two rounds until it is aborted.
    if (round % 4 != 0 || waiting_keys().empty()) return;
    auto& node = next_node();
    node.request_stop();
    node.start();
    return;
  }

  auto due = planted_.kind.has_key ? waiting_keys() : keys_;
  std::erase_if(due, [this](const auto& key) { return triggered_keys_.contains(key); });
  const bool sends_all =
      round == 0 || current_release().bug == Bug::NONE || !current_release().bad_keys.empty();
  for (auto left = sends_all ? due.size() : std::min(due.size(), retries_per_round); left > 0;
       --left) {
    const auto& key = due[next_key_++ % due.size()];
    // Each key has one of two callers, and sometimes the other one asks for it.
    const auto* user = (key.back() + round / 7) % 2 == 0 ? "ann" : "bob";
    if (started_by != trigger::conflict || sends_all) {
      send(next_node(), key, user);
      if (started_by == trigger::conflict) send(next_node(), key, user);
    } else {
      // The first round has left conflicts, which one client now runs into.
      send(site_.world.node(site_.nodes[round % site_.nodes.size()]), key, user);
    }
  }
  ++sent_count_;  // The next round sends each key through another node.
}

/// Does what an HTTP thread does with a request. Each user has an address.
void bug_drill::log_in(sim::node& entry, const std::string& token, const std::string& user) {
  http_request request{.method = "GET",
                       .path = "/",
                       .body = "",
                       .headers = {{"Authorization", "Bearer " + token}},
                       .peer = user == "ann" ? "10.2.0.1:4000" : "10.2.0.2:4000"};
  std::optional<http_response> refusal;
  entry.call([&] { refusal = identify_end_user(*entry.context(), request); });
  const auto& bad_keys = current_release().bad_keys;
  const bool is_good = !bad_keys.empty() && !bad_keys.contains(token);
  if (is_good && refusal && refusal->status == 500) parked_good_key_ = token + ": " + refusal->body;
}

void bug_drill::send(sim::node& entry, const std::string& key, const std::string& user) {
  if (!entry.running()) return;
  const auto& kind = planted_.kind;
  if (kind.started_by == trigger::connection) {
    const auto number = std::stoul(key.substr(sizeof "item" - 1));
    const auto address = fmt::format("10.1.{}.{}", number / 250, number % 250);
    const simulated_connection connection{entry, "visitor", /*is_exact=*/true, address};
    connection.send(key);
    connections_.insert_or_assign(key, connection);
    return;
  }

  if (kind.receiver == "login") {
    log_in(entry, key, user);
    return;
  }

  const auto fill = [&](auto out) {
    out.setKey(key);
    out.setKind(std::string{kind.name});
  };
  const auto invoke = [&](message::Invoke::Builder out) {
    out.setEntity(std::string{kind.receiver});
    out.setKey(data_of(key));
    out.setType(capnp::typeId<Trigger>());
    fill(out.getBody().initAs<Trigger>());
  };
  const test::outside_call to_service{entry, site_.service, "", user, 1, kind.name == "span_hook"};
  const test::outside_call to_actor{entry, std::string{kind.receiver}, "", user, 1};
  if (kind.receiver == "gadget" || kind.receiver == "procedure")
    calls_.emplace_back(key, to_service.send<message::Invoke, Runs>(invoke));
  else if (kind.receiver == "EditDraft")
    calls_.emplace_back(key, to_service.send<EditDraft, Runs>(fill));
  else if (kind.receiver == "CountDrafts")
    calls_.emplace_back(key, to_service.send<CountDrafts, Runs>(fill));
  else
    calls_.emplace_back(key, to_actor.send<Trigger, Runs>(fill));
}

}  // namespace understudy::fragile
