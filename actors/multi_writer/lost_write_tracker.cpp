#include "actors/multi_writer/lost_write_tracker.hpp"

#include <understudy/record.hpp>

#include "actors/multi_writer/reporting.hpp"
#include "actors/multi_writer/request_metadata.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr duration scan_interval = 1s;
constexpr duration list_write_interval = 5s;
constexpr std::size_t read_bytes = 1u << 20;
constexpr std::size_t known_siblings_max =
    16;  ///< of a record: more live side by side in no real cluster

/// Which of them are not lost, by their requests. A client may have sent one to several replicas.
std::set<std::pair<session_id, request_sequence>> surviving_requests(
    const std::vector<concurrent_write>& all, const std::vector<lost_write>& lost) {
  std::vector<bool> gone(all.size());
  for (const auto& each : lost) gone[each.index] = true;
  std::set<std::pair<session_id, request_sequence>> kept;
  for (std::size_t i = 0; i < all.size(); ++i)
    if (const auto request = gone[i] ? std::nullopt : decode_metadata(all[i].metadata))
      kept.emplace(request->session, request->sequence);
  return kept;
}

}  // namespace

lost_write_tracker::lost_write_tracker(node_actor& self, const group& replica_group,
                                       store& local_store, const peer_table& peers)
    : self_(self),
      group_(replica_group),
      store_(local_store),
      peers_(peers),
      resolved_vector_(local_store.resolved_vector()),
      salvage_(self, replica_group, local_store, peers,
               {[this](const crdt::conflict& each) {
                  on_conflict(each.key, each.is_late);
                  count_conflict(self_.node(), group_, each);
                },
                [this](const crdt::entry& lost) { on_unsalvageable_entry(lost); },
                [this](journal_callback callback) {
                  journal(std::exchange(unsalvageable_, {}), std::move(callback));
                }}) {}

void lost_write_tracker::on_conflict(const std::string& key, bool late) {
  conflicts_.add(key);
  list_changed_ = true;
  if (unresolved_.size() >= unresolved_max && !unresolved_.contains(key)) {
    ++incomplete_count_;
    return;
  }
  const auto [at, added] = unresolved_.try_emplace(key);
  auto& conflict = at->second;
  if (added) conflict.first_index = stable_index_.next();
  if (late) conflict.first_index = store_.log().directory().first();
  conflict.incomplete = conflict.incomplete || compacted_unstable_writes_;
  conflict.updated_during_scan = true;
  if (added || conflict.incomplete) remember_siblings(key, conflict);
}

void lost_write_tracker::on_snapshot_installed() {
  snapshot_context_ = peers_.reconnect_vector();
  scan_checks_snapshot_ = false;  // the present look has begun without it
}

void lost_write_tracker::tick() {
  salvage_.tick();
  save_conflict_list();
  const auto& contents = store_.log().directory();
  if (stable_index_ < contents.first().previous()) {
    compacted_unstable_writes_ = true;
    stable_index_ = contents.first().previous();
  }
  const auto stable_vector = peers_.compute_stable_vector();
  if (!stable_vector) return;
  if (compacted_unstable_writes_ && stable_vector->covers(contents.compacted_vector()))
    compacted_unstable_writes_ = false;
  store_.set_stable_vector(*stable_vector);
  while (stable_index_ < contents.last() &&
         stable_vector->covers(contents.at(stable_index_.next()).last_dot()))
    stable_index_ = stable_index_.next();
  if (scanning_ || self_.now() - last_scan_at_ < scan_interval) return;
  // Nothing more can be decided while some leader gets nothing.
  if (!snapshot_context_ && (unresolved_.empty() || *stable_vector == stable_vector_)) return;
  stable_vector_ = *stable_vector;
  start_scan();
}

void lost_write_tracker::save_conflict_list() {
  if (!list_changed_ || self_.now() - list_saved_at_ < list_write_interval) return;
  list_changed_ = false;
  list_saved_at_ = self_.now();
  conflict_list list{unresolved_.size(), conflicts_.top_records([this](const std::string& key) {
                       return unresolved_.contains(key);
                     })};
  if (!resolved_vector_.empty()) resolved_vector_.encode(list.resolved_vector);
  self_.run_job(
      lane::bulk,
      [disk = self_.node().ports.disk, directory = group_.losses_directory(),
       list = std::move(list)] { return write_conflict_list(*disk, directory, list); },
      [](const status&) {});  // the next one may succeed
}

// -- looking for the writes

void lost_write_tracker::start_scan() {
  scanning_ = true;
  scan_checks_snapshot_ = snapshot_context_.has_value();
  scan_last_ = store_.log().last_index();
  scan_next_ = scan_checks_snapshot_ ? store_.log().directory().first() : scan_last_.next();
  for (auto& [key, each] : unresolved_) {
    scan_next_ = std::min(scan_next_, each.first_index);
    each.incomplete = each.incomplete || each.first_index < store_.log().directory().first();
    each.updated_during_scan = false;
    each.in_scan = true;
    each.writes.clear();
  }
  scan_next_ = std::max(scan_next_, store_.log().directory().first());
  resume_scan();
}

void lost_write_tracker::resume_scan() {
  const auto& contents = store_.log().directory();
  if (scan_next_ < contents.first()) return abort_scan();
  while (scan_next_ <= scan_last_ && contents.at(scan_next_).none())
    scan_next_ = scan_next_.next();  // records, no entries
  if (scan_next_ > scan_last_) return finish_scan();
  store_.log().read(scan_next_, read_bytes, [this](result<std::vector<log_entry>> read) {
    if (!read || read->empty()) return abort_scan();
    for (const auto& each : *read)
      if (each.index <= scan_last_) collect_writes(each);
    scan_next_ = read->back().index.next();
    resume_scan();
  });
}

/// The log has forgotten some of it meanwhile: the next look begins later.
void lost_write_tracker::abort_scan() {
  scanning_ = false;
  last_scan_at_ = self_.now();
  stable_vector_ = {};
}

void lost_write_tracker::collect_writes(const log_entry& record) {
  if (record_type_of(*record.bytes) != log_record_type::entry_batch) return;
  crdt::entry_batch_reader batch{*record.bytes, store_.records().bases()};
  crdt::entry each;
  const auto add = [&](unresolved_conflict& to, const crdt::change& change,
                       const crdt::write_effect& effect) {
    if (record.index < to.first_index) return;
    auto* last = to.writes.empty() ? nullptr : &to.writes.back();
    if (last != nullptr && last->id == each.id && last->path == effect.path)
      last->kind = effect.kind;  // the same request changed it twice
    else
      to.writes.push_back({each.id, each.timestamp, std::string{each.node}, change.base,
                           each.context, effect.kind,
                           change.resolves_siblings || !effect.path.empty(), effect.path,
                           record.index, expand_metadata(each)});
  };
  for (auto more = batch.next(each); more && *more; more = batch.next(each))
    for (const auto& change : each.changes)
      for (const auto& effect : crdt::effects_of(change)) {
        if (effect.kind == crdt::change_kind::clear)
          for (auto& [key, one] : unresolved_) add(one, change, effect);
        else if (auto* one = find_conflict(each, change.key))
          add(*one, change, effect);
      }
}

/// Null: nobody has met there.
lost_write_tracker::unresolved_conflict* lost_write_tracker::find_conflict(
    const crdt::entry& source, std::string_view key) {
  const auto at = unresolved_.find(key);
  if (at != unresolved_.end()) return &at->second;
  if (!scan_checks_snapshot_ || unresolved_.size() >= unresolved_max ||
      !is_overwritten(source, key))
    return nullptr;
  auto& made = unresolved_[std::string{key}];
  made.first_index = store_.log().directory().first();
  made.in_scan = true;
  made.incomplete = compacted_unstable_writes_;
  remember_siblings(key, made);
  return &made;
}

/// Whether the others had not seen that write of this node, and the record shows another's.
bool lost_write_tracker::is_overwritten(const crdt::entry& source, std::string_view key) const {
  if (source.node != self_.node().name || snapshot_context_->covers(source.id)) return false;
  if (store_.records().get(key).form == crdt::record_form::cells) return true;
  const auto siblings = store_.records().siblings_of(key);
  return !siblings.empty() && siblings.front().node != source.node;
}

/// What their writers had seen is not known. Here it counts as all that they can have seen: so
/// nothing is listed that they may have built on.
void lost_write_tracker::remember_siblings(std::string_view key,
                                           unresolved_conflict& conflict) const {
  const auto siblings = store_.records().siblings_of(key);
  crdt::version_vector seen;
  for (auto last : store_.records().applied().dots()) {
    for (const auto& each : siblings)
      if (each.id.origin == last.origin) last.number = std::min(last.number, each.id.number - 1);
    seen.advance_to(last);
  }
  if (snapshot_context_) seen.intersect(*snapshot_context_);
  for (const auto& each : siblings)
    if (conflict.known_siblings.size() < known_siblings_max &&
        std::ranges::find(conflict.known_siblings, each.id, &concurrent_write::id) ==
            conflict.known_siblings.end())
      conflict.known_siblings.push_back({.id = each.id,
                                         .timestamp = each.timestamp,
                                         .node = each.node,
                                         .base = {},
                                         .context = seen,
                                         .resolves_siblings = true});
}

// -- deciding

void lost_write_tracker::finish_scan() {
  std::map<loss_key, loss> lost;  // a request may lose several records: it is one loss
  for (auto at = unresolved_.begin(); at != unresolved_.end();) {
    auto& [key, conflict] = *at;
    const bool scanned = conflict.in_scan;
    if (scanned)
      for (auto& each : resolve_losses(key, conflict)) {
        const auto [one, added] = lost.try_emplace(each.key, each);
        if (!added) one->second.keys.push_back(key);
      }
    const bool over = scanned && !conflict.updated_during_scan && conflict.resolved;
    if (over && conflict.incomplete) ++incomplete_count_;
    list_changed_ = list_changed_ || over;
    at = over ? unresolved_.erase(at) : std::next(at);
  }
  if (scan_checks_snapshot_) snapshot_context_.reset();
  scanning_ = false;
  last_scan_at_ = self_.now();
  if (const auto incomplete = std::exchange(incomplete_count_, 0); incomplete > 0)
    self_.node().ports.log->write(
        severity::event,
        self_.node().name + ": " + std::to_string(incomplete) + " records of " + group_.name() +
            " had conflicting writes during a network partition that outlasted "
            "the log retention: the loss journal lists only the last lost write of "
            "each record, without its request");
  std::vector<loss> all;
  for (auto& [key, each] : lost) all.push_back(std::move(each));
  journal(std::move(all),
          [this, scanned_vector = stable_vector_, over = unresolved_.empty()](bool done) {
            journal_failed_ = journal_failed_ || !done;
            if (!over || journal_failed_ || snapshot_context_)
              return;  // the next start looks at all once more
            resolved_vector_ = scanned_vector;
            list_changed_ = true;
          });
}

std::vector<loss> lost_write_tracker::resolve_losses(const std::string& key,
                                                     unresolved_conflict& conflict) const {
  auto& all = conflict.writes;
  for (auto& each : conflict.known_siblings)
    if (std::ranges::find(all, each.id, &concurrent_write::id) == all.end()) all.push_back(each);
  sort_by_time(all);
  const auto same = [](const concurrent_write& a, const concurrent_write& b) {
    return a.id == b.id && a.path == b.path;
  };
  const auto twice = std::ranges::unique(all, same);  // it came by entries and by records
  all.erase(twice.begin(), twice.end());
  const auto count = count_stable(all, stable_vector_);
  std::vector<loss> lost;
  const auto gone = count > 0 ? find_lost_writes(all, count) : std::vector<lost_write>{};
  const auto kept = surviving_requests(all, gone);
  for (const auto& each : gone) {
    const auto& write = all[each.index];
    const auto request = decode_metadata(write.metadata);
    const bool of_client = request || write.index.is_none();
    const bool elsewhere = request && kept.contains({request->session, request->sequence});
    if (write.node == self_.node().name && of_client && !elsewhere)
      lost.push_back(make_loss(
          write, {key}, all[each.overwritten_by].node + " wrote the same record concurrently"));
  }
  conflict.resolved = count == all.size();
  conflict.known_siblings.clear();
  conflict.first_index = scan_last_;
  for (auto i = count; i < all.size(); ++i)
    if (all[i].index.is_none())
      conflict.known_siblings.push_back(std::move(all[i]));
    else
      conflict.first_index = std::min(conflict.first_index, all[i].index);
  all = {};
  return lost;
}

loss lost_write_tracker::make_loss(const concurrent_write& lost, std::vector<std::string> keys,
                                   std::string reason) const {
  const auto request = decode_metadata(lost.metadata).value_or(request_metadata{});
  return {.key = {{lost.id.origin.value}, {lost.id.number}, 0},
          .kind = loss_kind::ACKNOWLEDGED,
          .service = group_.service.name(),
          .partition = group_.partition,
          .origin_node = lost.node,
          .node = self_.node().name,
          .reason = std::move(reason),
          .executed_at_ms = lost.timestamp.ms(),
          .lost_at_ms = self_.node().ports.clock->wall_ms(),
          .session = request.session,
          .sequence = request.sequence,
          .keys = std::move(keys),
          .type = request.type,
          .body = std::string{request.body}};
}

void lost_write_tracker::on_unsalvageable_entry(const crdt::entry& lost) {
  std::vector<std::string> keys;
  for (const auto& each : lost.changes)
    if (!each.key.empty()) keys.emplace_back(each.key);
  const concurrent_write made{.id = lost.id,
                              .timestamp = lost.timestamp,
                              .node = std::string{lost.node},
                              .base = {},
                              .context = {},
                              .metadata = expand_metadata(lost)};
  unsalvageable_.push_back(make_loss(made, std::move(keys),
                                     "the log was damaged before the write was fully replicated"));
}

void lost_write_tracker::journal(std::vector<loss> lost, journal_callback callback) {
  store_.losses().add(std::move(lost), [this, callback = std::move(callback)](const auto& added) {
    if (!added)
      self_.node().ports.log->write(severity::error, "loss_journal_write_failed",
                                    {{"service", group_.name()}, {"reason", added.error().text}});
    callback(static_cast<bool>(added));
  });
}

}  // namespace understudy::multi_writer
