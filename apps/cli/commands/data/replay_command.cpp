#include "apps/cli/commands/data/replay_command.hpp"

#include "actors/service_api/responses.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/data/loss_list.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/live/posix/live_disk.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>

namespace understudy {

namespace {

// Replay records are small, and only a few exist per lost write.
constexpr std::uint64_t unlimited_bytes = UINT64_MAX;

/// Appends replay state records to a loss journal. Holds the lock of the journal's directory,
/// because two concurrent replays would submit every request twice.
class replay_progress {
 public:
  status open(const std::string& directory) {
    auto locked = live_disk::open_directory(directory);
    if (!locked)
      return failure{locked.error().code,
                     "another replay may be using the journal: " + locked.error().text};
    writer_.emplace(*locked, ".", loss_file_kind::replays, unlimited_bytes);
    return writer_->open();
  }
  status append(const loss_key& key, loss_state state) {
    const std::vector<std::string> entry{encode(loss_update{key, state, wall_clock_ms()})};
    return writer_->append(entry);
  }

 private:
  std::optional<loss_writer> writer_;
};

/// Returns the entry's name in the EPOCH/ENTRY format of --entry.
std::string name_of(const listed_loss& entry) {
  return to_string(entry.record.key.epoch) + "/" + to_string(entry.record.key.index);
}

/// Returns the entry's name with its group, such as "kv/5:2/17".
std::string full_name_of(const listed_loss& entry) {
  return group_name(entry.record.service, entry.record.partition) + ":" + name_of(entry);
}

bool has_name(const listed_loss& entry, const std::string& name) {
  return name == name_of(entry) || name == full_name_of(entry);
}

bool is_selected(const listed_loss& entry, const losses_options& options) {
  return options.entries.empty() ||
         std::ranges::any_of(options.entries,
                             [&](const std::string& name) { return has_name(entry, name); });
}

/// Checks that `name` selects exactly one log entry. Each partition numbers its entries by itself,
/// so EPOCH/ENTRY can occur in several partitions.
status check_entry_name(const loss_list& list, const std::string& name) {
  std::set<std::string> matches;
  for (const auto& entry : list.losses)
    if (has_name(entry, name)) matches.insert(full_name_of(entry));
  if (matches.empty()) return failure{errc::invalid_input, "there is no loss " + name};
  if (matches.size() == 1) return done{};
  return failure{errc::invalid_input, fmt::format("the entry {} is ambiguous: use one of {}", name,
                                                  fmt::join(matches, ", "))};
}

/// Why a write that may be lost is not replayed.
enum class skip_reason : unsigned char {
  uncertain,
  changed,
  request_not_stored,
  partly_lost,
  copy,
  without_effect,
  replay_unknown
};

/// Returns the explanation that follows the number of skipped writes.
const char* explanation_of(skip_reason reason) {
  switch (reason) {
    case skip_reason::uncertain:
      return "they may have taken effect after all; --uncertain includes them";
    case skip_reason::changed:
      return "their records may have been modified after the loss; --overwrite replays them";
    case skip_reason::request_not_stored:
      return "the journal has their keys, but not their requests, which it stores only for "
             "clients' async writes and lost conflicts; write the records again, or restore the "
             "last copy if `status` reports one (docs/operate/recovery.md)";
    case skip_reason::partly_lost:
      return "their other changes have taken effect, and a replay would repeat these; "
             "`losses --json` shows the requests, so make the lost changes by new requests";
    case skip_reason::copy:
      return "another node executed them; replay that node's journal, or use --copies if its disk "
             "is lost";
    case skip_reason::without_effect:
      return "their retries were executed without effect; --uncertain includes them";
    case skip_reason::replay_unknown:
      return "an earlier replay has sent them, and got no response; check their records";
  }
  return "";
}

/// Returns true if the write was acknowledged, and is not known to have taken effect.
bool may_be_lost(const listed_loss& entry) {
  return entry.record.kind == loss_kind::ACKNOWLEDGED && entry.state != loss_state::SURVIVED &&
         entry.state != loss_state::EXECUTED_AGAIN && entry.state != loss_state::REPLAYED;
}

/// Returns nullopt if a write that may_be_lost() is to be submitted again.
std::optional<skip_reason> reason_to_skip(const listed_loss& entry, const losses_options& options) {
  if (entry.record.body.empty()) return skip_reason::request_not_stored;
  if (entry.record.is_partial) return skip_reason::partly_lost;
  if (entry.is_copy() && !options.include_copies) return skip_reason::copy;
  if (entry.state == loss_state::REPLAYING) return skip_reason::replay_unknown;
  if (is_lost(entry.state) || options.include_uncertain) return std::nullopt;
  return entry.state == loss_state::UNCERTAIN ? skip_reason::uncertain
                                              : skip_reason::without_effect;
}

/// Returns true if a write that is skipped for `reason` makes the command fail. In the other cases,
/// the request has been executed or sent already, or belongs to another journal.
bool is_failure(skip_reason reason) {
  return reason == skip_reason::uncertain || reason == skip_reason::changed ||
         reason == skip_reason::request_not_stored || reason == skip_reason::partly_lost;
}

/// Tracks the If-Match value for each set of records during a replay. The value starts as the
/// digest recorded with the lost write, and advances with each replayed request. Several lost
/// writes to one record thus replay in sequence, but never overwrite a newer write of another
/// client.
class expected_etags {
 public:
  /// Returns the expected digest of the records that `lost` modifies, or 0 if the digest is
  /// unknown.
  std::uint64_t get(const loss& lost) const {
    const auto it = etags_.find(id_of(lost));
    return it == etags_.end() ? lost.etag : it->second;
  }
  /// Stores the digest after a replayed request. An `etag` of 0 means that the request changed no
  /// record.
  void update(const loss& lost, std::uint64_t etag) {
    if (etag != 0) etags_[id_of(lost)] = etag;
  }

 private:
  using record_set_id = std::pair<std::string, std::vector<std::string>>;
  static record_set_id id_of(const loss& lost) {
    return {group_name(lost.service, lost.partition), lost.keys};
  }
  std::map<record_set_id, std::uint64_t> etags_;
};

/// The inputs and counters of one invocation of `losses --replay`.
struct replay_state {
  const app& application;
  const cluster_config& config;
  const losses_options& options;
  expected_etags expected{};
  std::size_t replayed = 0;
  std::size_t failed = 0;
  std::map<skip_reason, std::size_t> skipped{};
};

struct replay_outcome {
  loss_state state = loss_state::REPLAYING;
  std::string text;
  std::uint64_t etag = 0;
  bool changed = false;  ///< True if the If-Match precondition failed.
};

replay_outcome outcome_of(const http_response& response) {
  if (response.status == 200) {
    const auto etag = response.headers.find(etag_header);
    const bool has_etag = etag != response.headers.end();
    const auto value = has_etag ? parse_etag(etag->second).value_or(0) : 0;
    return {loss_state::REPLAYED, response.body, value};
  }
  const bool changed = codes_in(response).reason == "preconditionFailed";
  const bool not_executed = changed || response.status == 503 || response.status == 400 ||
                            response.status == 401 || response.status == 403 ||
                            response.status == 404 || response.status == 422;
  return {not_executed ? loss_state::REPLAY_REJECTED : loss_state::REPLAYING, response.body, 0,
          changed};
}

/// Submits a lost request to the cluster. `if_match` is the expected digest of the records, or 0
/// for an unconditional write.
replay_outcome submit(const listed_loss& entry, std::uint64_t if_match,
                      const cluster_config& config) {
  const auto decoded = decode_request(entry);
  if (decoded.json.empty())
    return {loss_state::REPLAY_REJECTED, "this program has no such request"};
  if (!decoded.replay)
    return {loss_state::REPLAY_REJECTED,
            "the request is internal: only the program's own actors can send it"};
  auto request = *decoded.replay;
  // If the replay records are lost or rolled back, the idempotency key still lets the group detect
  // a recent duplicate.
  request.headers["Idempotency-Key"] =
      fmt::format("replay of epoch {} entry {} request {} of {}", entry.record.key.epoch.value,
                  entry.record.key.index.value, entry.record.key.position,
                  group_name(entry.record.service, entry.record.partition));
  if (if_match != 0) request.headers[if_match_header] = format_etag(if_match);
  auto response = call_first_reachable(config, admin_nodes(config), request, call_timeout(config));
  if (response) return outcome_of(*response);
  return {response.error().code == errc::unreachable ? loss_state::REPLAY_REJECTED
                                                     : loss_state::REPLAYING,
          response.error().text};
}

void print_result(const listed_loss& entry, const std::string& state, const std::string& reason) {
  print_line("epoch {} entry {} of {}: {} ({})", entry.record.key.epoch.value,
             entry.record.key.index.value, group_name(entry.record.service, entry.record.partition),
             state, reason);
}

/// Replays one lost write. Records the attempt in the journal before submitting, so that a crash
/// cannot cause a second submission.
status replay(const listed_loss& entry, replay_progress& journal, replay_state& progress) {
  const bool overwrite = progress.options.overwrite;
  const auto if_match = overwrite ? 0 : progress.expected.get(entry.record);
  replay_outcome outcome{loss_state::REPLAY_REJECTED, {}, 0, true};
  if (overwrite || if_match != 0) {
    if (auto appended = journal.append(entry.record.key, loss_state::REPLAYING); !appended)
      return appended;
    outcome = submit(entry, if_match, progress.config);
    if (outcome.state != loss_state::REPLAYING)
      if (auto appended = journal.append(entry.record.key, outcome.state); !appended)
        return appended;
  }
  if (outcome.changed) {
    ++progress.skipped[skip_reason::changed];
    print_result(entry, "skipped",
                 "records may have been modified since: keys " + format_keys(entry));
    return done{};
  }
  const bool replayed = outcome.state == loss_state::REPLAYED;
  ++(replayed ? progress.replayed : progress.failed);
  if (replayed) progress.expected.update(entry.record, outcome.etag);
  print_result(entry, to_string(outcome.state), outcome.text);
  return done{};
}

/// Replays the lost writes of one data directory while holding the locks of the journals.
status replay_directory(const std::string& data, replay_state& progress) {
  std::map<std::string, replay_progress> journals;
  loss_list before;
  if (auto added = load_losses(before, progress.application, data); !added) return added;
  for (const auto& entry : before.losses)
    if (!journals.contains(entry.directory))
      if (auto opened = journals[entry.directory].open(entry.directory); !opened) return opened;
  loss_list list;  // Read the journals again, now under the locks.
  if (auto added = load_losses(list, progress.application, data); !added) return added;
  for (const auto& entry : list.losses) {
    if (!is_selected(entry, progress.options) || !may_be_lost(entry)) continue;
    if (const auto reason = reason_to_skip(entry, progress.options)) {
      ++progress.skipped[*reason];
      if (reason == skip_reason::uncertain)
        print_result(entry, "skipped", "uncertain: keys " + format_keys(entry));
      if (reason == skip_reason::partly_lost)
        print_result(entry, "skipped", "only partly lost: keys " + format_keys(entry));
      if (reason == skip_reason::request_not_stored)
        print_result(entry, "skipped", "the request is not stored: keys " + format_keys(entry));
      continue;
    }
    if (!journals.contains(entry.directory)) continue;
    if (auto result = replay(entry, journals[entry.directory], progress); !result) return result;
  }
  return done{};
}

}  // namespace

int replay_losses(const app& application, const cluster_config& config,
                  const losses_options& options) {
  const auto fail = [](const failure& error) {
    return report_failure(error.text, error.code == errc::not_found ? exit_usage : exit_failed);
  };
  loss_list list;
  for (const auto& data : options.data_directories)
    if (auto added = load_losses(list, application, data); !added) return fail(added.error());
  for (const auto& each : options.entries)
    if (const auto valid = check_entry_name(list, each); !valid)
      return usage_error(valid.error().text);
  replay_state progress{application, config, options};
  for (const auto& data : options.data_directories)
    if (auto result = replay_directory(data, progress); !result) return fail(result.error());
  print_line("{} replayed, {} failed", progress.replayed, progress.failed);
  bool has_failed = progress.failed > 0;
  for (const auto& [reason, count] : progress.skipped) {
    print_line("{} skipped: {}", count, explanation_of(reason));
    has_failed = has_failed || is_failure(reason);
  }
  return has_failed ? exit_failed : exit_ok;
}

}  // namespace understudy
