#include "actors/app/admin/admin_responses.hpp"
#include "actors/app/commands/commands.hpp"
#include "actors/app/commands/loss_list.hpp"
#include "actors/app/commands/node_call.hpp"
#include "runtime/live/live_clock.hpp"
#include "runtime/live/live_disk.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>

namespace us {

namespace {

constexpr std::uint64_t no_bound = UINT64_MAX;  // marks are small, and one a loss

/// Marks in a journal's directory, under its lock: two that replay the same journal would
/// submit everything twice.
class replay_marks {
 public:
  status open(const std::string& directory) {
    auto locked = live_disk::open_directory(directory);
    if (!locked)
      return failure{locked.error().code, "another replay may be using it: " + locked.error().text};
    writer_.emplace(*locked, ".", loss_file_kind::replays, no_bound);
    return writer_->open();
  }
  status put(const loss_key& key, loss_state state) {
    const std::vector<std::string> entry{encode(loss_update{key, state, wall_clock_ms()})};
    return writer_->append(entry);
  }

 private:
  std::optional<loss_writer> writer_;
};

/// As --entry names it.
std::string name_of(const listed_loss& one) {
  return to_string(one.what.key.epoch) + "/" + to_string(one.what.key.index);
}

bool chosen(const listed_loss& one, const losses_choice& choice) {
  return choice.entries.empty() ||
         std::ranges::find(choice.entries, name_of(one)) != choice.entries.end();
}

bool wanted(const listed_loss& one, const losses_choice& choice) {
  if (!chosen(one, choice)) return false;
  if (one.what.kind != loss_kind::ACKNOWLEDGED || one.what.body.empty()) return false;
  if (one.copy() && !choice.copies) return false;
  switch (one.state) {
    case loss_state::LOST:
    case loss_state::REPLAY_REJECTED: return true;
    case loss_state::WITHOUT_EFFECT:
    case loss_state::UNCERTAIN: return choice.uncertain;
    default: return false;
  }
}

/// It would be submitted, were it known that it was not executed again.
bool is_uncertain(const listed_loss& one, const losses_choice& choice) {
  auto all = choice;
  all.uncertain = true;
  return one.state == loss_state::UNCERTAIN && !choice.uncertain && wanted(one, all);
}

/// What the records are that a lost request changes, if nobody has written them since: as they were
/// when it was lost, or as this command has left them. So several requests of one record are
/// executed one after another, and nothing that others wrote is undone.
class expected_records {
 public:
  /// A digest; 0: not known.
  std::uint64_t of(const loss& what) const {
    const auto at = left_.find(name_of(what));
    return at == left_.end() ? what.etag : at->second;
  }
  /// `digest`: 0: the request changed nothing.
  void left(const loss& what, std::uint64_t digest) {
    if (digest != 0) left_[name_of(what)] = digest;
  }

 private:
  using name = std::pair<std::string, std::vector<std::string>>;
  static name name_of(const loss& what) {
    return {group_name(what.service, what.partition), what.keys};
  }
  std::map<name, std::uint64_t> left_;
};

/// One run of the command.
struct replay_run {
  const app& application;
  const cluster_config& config;
  const losses_choice& choice;
  expected_records expected{};
  std::set<std::string> met{};  ///< the names of all that are listed
  std::size_t replayed = 0;
  std::size_t others = 0;
  std::size_t uncertain = 0;  ///< left out: they may have been executed again
  std::size_t changed = 0;    ///< left out: their records were written since
};

struct replay_outcome {
  loss_state state = loss_state::REPLAYING;
  std::string text;
  std::uint64_t records_are = 0;
  bool changed = false;  ///< refused: a record was written since
};

replay_outcome outcome_of(const http_response& response) {
  if (response.status == 200) {
    const auto digest = response.headers.find(records_are_header);
    const bool told = digest != response.headers.end();
    const auto records = told ? std::strtoull(digest->second.c_str(), nullptr, 10) : 0;
    return {loss_state::REPLAYED, response.body, records};
  }
  const bool changed = response.body.find("\"reason\":\"changed\"") != std::string::npos;
  const bool certainly_not = changed || response.status == 503 || response.status == 400 ||
                             response.status == 404 || response.status == 422;
  return {certainly_not ? loss_state::REPLAY_REJECTED : loss_state::REPLAYING, response.body, 0, changed};
}

/// `records_were`: what it may change; 0: whatever is there.
replay_outcome submit(const listed_loss& one, std::uint64_t records_were,
                      const cluster_config& config) {
  const auto body = request_json(one);
  if (body.empty()) return {loss_state::REPLAY_REJECTED, "this program has no such request"};
  const std::string type = one.type->request.getShortDisplayName().cStr();
  http_request request{"POST", "/api/v1/services/" + one.what.service + "/" + type, body};
  // Should the marks be lost or set back, the group still knows what it has replayed lately.
  request.headers["Idempotency-Key"] =
      fmt::format("replay of epoch {} entry {} request {} of {}", one.what.key.epoch.value,
                  one.what.key.index.value, one.what.key.position,
                  group_name(one.what.service, one.what.partition));
  if (records_were != 0) request.headers[records_were_header] = std::to_string(records_were);
  auto response = call_first(config, nodes_to_call(config), request, call_timeout(config));
  if (response) return outcome_of(*response);
  return {response.error().code == errc::unreachable ? loss_state::REPLAY_REJECTED : loss_state::REPLAYING,
          response.error().text};
}

void tell(const listed_loss& one, const std::string& state, const std::string& reason) {
  fmt::print("epoch {} entry {} of {}: {} ({})\n", one.what.key.epoch.value,
             one.what.key.index.value, group_name(one.what.service, one.what.partition), state,
             reason);
}

/// It is noted before it is submitted, so that whatever happens then nothing is submitted twice.
status replay(const listed_loss& one, replay_marks& marks, replay_run& run) {
  const bool any = run.choice.overwrite;
  const auto records_were = any ? 0 : run.expected.of(one.what);
  replay_outcome outcome{loss_state::REPLAY_REJECTED, {}, 0, true};
  if (any || records_were != 0) {
    if (auto noted = marks.put(one.what.key, loss_state::REPLAYING); !noted) return noted;
    outcome = submit(one, records_were, run.config);
    if (outcome.state != loss_state::REPLAYING)
      if (auto noted = marks.put(one.what.key, outcome.state); !noted) return noted;
  }
  if (outcome.changed) {
    ++run.changed;
    tell(one, "left out", "written since, as far as is known: keys " + keys_text(one.what));
    return done{};
  }
  const bool replayed = outcome.state == loss_state::REPLAYED;
  ++(replayed ? run.replayed : run.others);
  if (replayed) run.expected.left(one.what, outcome.records_are);
  tell(one, to_string(outcome.state), outcome.text);
  return done{};
}

/// The losses of one data directory, under the locks of its journals.
status replay_directory(const std::string& data, replay_run& run) {
  std::map<std::string, replay_marks> marks;
  loss_list before;
  if (auto added = add_losses(before, run.application, data); !added) return added;
  for (const auto& one : before.losses)
    if (!marks.contains(one.directory))
      if (auto opened = marks[one.directory].open(one.directory); !opened) return opened;
  loss_list list;  // as it is under the locks
  if (auto added = add_losses(list, run.application, data); !added) return added;
  for (const auto& one : list.losses) {
    run.met.insert(name_of(one));
    if (is_uncertain(one, run.choice)) {
      ++run.uncertain;
      tell(one, "left out", "uncertain: keys " + keys_text(one.what));
    }
    if (!wanted(one, run.choice) || !marks.contains(one.directory)) continue;
    if (auto went = replay(one, marks[one.directory], run); !went) return went;
  }
  return done{};
}

}  // namespace

int replay_losses(const app& application, const cluster_config& config,
                  const losses_choice& choice) {
  replay_run run{application, config, choice};
  for (const auto& data : choice.data) {
    auto went = replay_directory(data, run);
    if (!went)
      return failed(went.error().text,
                    went.error().code == errc::not_found ? exit_usage : exit_failed);
  }
  fmt::print("{} replayed, {} not\n", run.replayed, run.others);
  for (const auto& each : choice.entries)
    if (!run.met.contains(each)) return usage_error("there is no loss " + each);
  if (run.uncertain > 0)
    fmt::print("{} left out: they may have been executed again meanwhile; --uncertain takes them\n",
               run.uncertain);
  if (run.changed > 0)
    fmt::print("{} left out: their records were written since; --overwrite takes them\n",
               run.changed);
  return run.others + run.uncertain + run.changed == 0 ? exit_ok : exit_failed;
}

}  // namespace us
