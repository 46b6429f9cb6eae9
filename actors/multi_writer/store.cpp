#include "actors/multi_writer/store.hpp"

#include "actors/multi_writer/request_metadata.hpp"
#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/loss_journal/conflict_list.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// The log wants one; there are no elections.
constexpr epoch only_epoch{1};

/// Each entry tells of that many at most what its writer had seen of them.
constexpr std::size_t delta_origins_max = 64;

constexpr std::size_t read_ahead = 160;  ///< entries of a bundle
/// The memory of longer notes is given back: each entry that was read could keep megabytes.
constexpr std::size_t metadata_retained_bytes = 1024;

/// Those entries of a bundle alone: the others were applied before, or cannot be yet.
entry_bytes slice_batch(std::string_view batch, const entry_range& range,
                        const crdt::base_vector_set& known) {
  auto some = std::make_shared<std::string>();
  crdt::entry_batch_writer writer{*some};
  crdt::entry_batch_reader reader{batch, known};
  crdt::entry each;
  for (auto more = reader.next(each); more && *more; more = reader.next(each))
    if (each.id.origin == range.origin && each.id.number >= range.first &&
        each.id.number <= range.last)
      writer.add(each);
  return some;
}

}  // namespace

result<std::unique_ptr<store>> store::open(const ports& node_ports, const std::string& node,
                                           const group& replica_group) {
  return retry_if_corrupted([&] { return try_open(node_ports, node, replica_group); });
}

result<std::unique_ptr<store>> store::open_empty(const ports& node_ports, const std::string& node,
                                                 const group& replica_group) {
  if (auto quarantined = quarantine_directory(*node_ports.disk, replica_group.directory);
      !quarantined)
    return quarantined.error();
  return open(node_ports, node, replica_group);
}

result<std::unique_ptr<store>> store::try_open(const ports& node_ports, const std::string& node,
                                               const group& replica_group) {
  std::unique_ptr<store> opened_store{new store{node, replica_group}};
  opened_store->ports_ = node_ports;
  auto opened = open_segmented_log(node_ports.disk, node_ports.executor, node_ports.clock,
                                   replica_group.directory, replica_group.limits.log);
  if (!opened) return opened.error();
  opened_store->log_ = std::move(*opened);
  auto copied = is_log_copied(*node_ports.disk, replica_group.directory);
  if (!copied) return copied.error();
  opened_store->is_copied_ = *copied;
  auto losses = loss_journal::open(node_ports, replica_group.losses_directory(),
                                   replica_group.limits.loss_journal_bytes);
  if (!losses) return losses.error();
  opened_store->losses_ = std::move(*losses);
  // Without the list, or with a damaged one, all conflicts in the log are looked at once more.
  if (auto list = read_conflict_list(*node_ports.disk, replica_group.losses_directory())) {
    std::string_view bytes{list->resolved_vector};
    opened_store->resolved_vector_ =
        crdt::version_vector::decode(bytes).value_or(crdt::version_vector{});
  }
  if (auto restored = opened_store->restore(); !restored) return restored.error();
  return opened_store;
}

void store::mark_initialized(node_id self, std::function<void()> callback) {
  log_->store_vote({std::max(only_epoch, log_->vote().epoch), self}, std::move(callback));
}

void store::mark_uninitialized() {
  uninitializing_ = true;
  log_->store_vote({log_->vote().epoch.next(), {}}, [this] { uninitializing_ = false; });
}

void store::attach(caf::actor owner, callbacks handlers) {
  callbacks_ = std::move(handlers);
  losses_->attach(owner, [](const loss_journal&) {});
  log_->attach(std::move(owner),
               {[this](log_index durable) { on_log_durable(durable); }, callbacks_.on_failure});
}

void store::read(log_index first, std::size_t bytes_max,
                 std::function<void(result<std::vector<log_entry>>)> callback) {
  log_->read(first, bytes_max,
             [this, first, callback = std::move(callback)](result<std::vector<log_entry>> read) {
               const bool damaged = !read && read.error().code == errc::corrupted;
               const bool again = suspect_index_ == first;
               if (damaged || again) suspect_index_ = damaged ? first : log_index{};
               if (damaged && again) return callbacks_.on_failure(read.error());
               callback(std::move(read));
             });
}

void store::on_log_durable(log_index durable) {
  const auto last = std::min(durable, directory_.last());
  for (; durable_index_ < last; durable_index_ = durable_index_.next()) {
    const auto index = durable_index_.next();
    durable_vector_.advance_to(directory_.at(index).last_dot());
    if (const auto all = pending_installs_.find(index); all != pending_installs_.end()) {
      durable_vector_.merge(all->second);
      pending_installs_.erase(all);
    }
  }
  durable_vector_.rebase(records_.applied().base());
  compact_log();
  callbacks_.on_durable();
}

crdt::dot store::write(const crdt::request_view& view, const request_metadata* metadata) {
  if (records_.applied().delta_size() > delta_origins_max) {
    start_entry(view.now_ms());
    entry_.changes = {{crdt::change_kind::base_vector, {}, {}, {}}};
    write_entry(nullptr);
  }
  start_entry(view.now_ms());
  entry_.changes = view.changes(entry_.id, std::move(entry_.changes));
  if (metadata) encode(*metadata, entry_.changes, entry_.metadata);
  write_entry(metadata);
  const auto id = entry_.id;
  if (batch_->size() >= limits_.entry_batch_bytes) (void)flush_batch();
  return id;
}

void store::start_entry(std::int64_t now_ms) {
  if (origin_.none())
    origin_ = {mutant(bug::origin_kept) ? std::hash<std::string>{}(node_) | 1
                                        : ports_.random->next() | 1};
  entry_.id = {origin_, records_.applied()[origin_] + 1};
  entry_.timestamp = clock_.next(now_ms);
  entry_.node = node_;
  entry_.context = records_.applied();
  entry_.metadata.clear();
}

void store::write_entry(const request_metadata* metadata) {
  const auto applied = records_.apply_local(entry_);
  ensure(applied && *applied == crdt::apply_outcome::applied, entry_.id.number);
  if (!batch_) {
    batch_ = std::make_shared<std::string>();
    batch_->reserve(batch_reserve_bytes_);
    writer_.emplace(*batch_);
    batch_range_ = {origin_, entry_.id.number, 0};
  }
  writer_->add(entry_);
  batch_range_.last = entry_.id.number;
  index_entry(entry_, metadata, next_index());
}

bool store::flush_batch() {
  if (!batch_) return false;
  writer_.reset();
  // The next one has about as much: its string need not grow, and copy itself, again and again.
  batch_reserve_bytes_ = std::min(batch_->size() + batch_->size() / 8, limits_.entry_batch_bytes);
  append(std::exchange(batch_, nullptr), batch_range_);
  return true;
}

void store::append(entry_bytes record, const entry_range& range) {
  if (!range.none()) bytes_since_snapshot_ += record->size();
  directory_.push(range, record->size());
  log_->append({next_index(), only_epoch, std::move(record)}, majority_index_);
}

void store::add_context_at(log_index index, crdt::version_vector& to) const {
  if (index <= baseline_index_)
    to.merge(baseline_vector_);
  else if (index < directory_.first())
    to.merge(directory_.compacted_vector());
  else if (index <= directory_.last())
    to.advance_to(directory_.at(index).last_dot());
  else
    to.advance_to({origin_, records_.applied()[origin_]});
}

/// Nothing tells of single records when they were changed last: at the latest now.
void store::reset_change_index() {
  baseline_index_ = log_->last_index();
  baseline_vector_ = records_.applied();
  changed_at_.fill(baseline_index_);
}

void store::index_entry(const crdt::entry& applied, const request_metadata* metadata,
                        log_index index) {
  if (metadata && requests_.record_entry(applied, *metadata) && logs_replies_)
    executed_.push_back({metadata->session, metadata->sequence});
  for (const auto& each : applied.changes)
    if (each.kind == crdt::change_kind::clear)
      changed_at_.fill(index);
    else
      changed_at_[bucket_of(each.key)] = index;
}

void store::reset_origin() {
  (void)flush_batch();
  origin_ = {};
}

/// Calls `visit` for each entry of `batch`. Decodes entries ahead and prefetches their records,
/// because cache misses would otherwise dominate. Returns the error of `visit`, or a decoding error
/// after visiting all preceding entries.
status store::for_each_entry(std::string_view batch, const entry_function& visit) {
  crdt::entry_batch_reader reader{batch, records_.bases()};
  result<bool> more = true;
  for (bool first = true; more && *more; first = false) {
    std::size_t count = 0;
    hashes_.clear();
    for (; count < read_ahead; ++count) {
      if (count == read_buffer_.size()) read_buffer_.emplace_back();
      if (more = reader.next(read_buffer_[count]); !more || !*more) break;
      for (const auto& each : read_buffer_[count].changes) hashes_.push_back(key_hash(each.key));
    }
    entries all{read_buffer_.data(), first && more && !*more ? count : 0};
    records_.prefetch(hashes_);
    for (std::size_t i = 0; i < count; ++i) {
      const auto proceed = visit(read_buffer_[i], std::exchange(all, {}));
      if (!proceed || !*proceed) {
        more = proceed;
        break;
      }
    }
    for (auto& each : std::span{read_buffer_}.first(count))
      if (each.metadata.capacity() > metadata_retained_bytes) std::string{}.swap(each.metadata);
  }
  return more ? status{done{}} : more.error();
}

store::apply_result store::apply_remote_batch(entry_bytes batch,
                                              std::vector<crdt::conflict>& conflicts) {
  (void)flush_batch();
  entry_range range;  // of what was new
  apply_result outcome;
  const auto index = next_index();
  const auto read =
      for_each_entry(*batch, [&](const crdt::entry& next, entries all) -> result<bool> {
        const auto id = next.id;
        if (!range.none() && id != crdt::dot{range.origin, range.last + 1})
          return failure{errc::corrupted, "an entry batch has a gap or entries of several origins"};
        const auto applied = records_.apply(next, &conflicts);
        if (!applied) return applied.error();
        if (*applied == crdt::apply_outcome::missing_dependencies) outcome.blocked_at = id;
        if (*applied == crdt::apply_outcome::applied) {
          // The disk works while the other entries are applied.
          if (all.size() > 1 && records_.can_apply_rest(all))
            append(batch, {id.origin, id.number, all.back().id.number});
          on_remote_entry(next, index);
          range = {id.origin, range.none() ? id.number : range.first, id.number};
        }
        return outcome.blocked_at.none();
      });
  if (!read) outcome.error = read.error().text;
  outcome.applied = !range.none();
  const bool whole = read && outcome.blocked_at.none();
  const bool logged = index != next_index();
  ensure(whole || !logged, range.first, range.last);
  if (!outcome.applied || logged) return outcome;
  if (!whole) batch = slice_batch(*batch, range, records_.bases());
  append(std::move(batch), range);
  return outcome;
}

void store::on_remote_entry(const crdt::entry& remote, log_index index) {
  clock_.observe(remote.timestamp);
  const auto metadata = decode_metadata(remote.metadata);
  index_entry(remote, metadata ? &*metadata : nullptr, index);
  // A previous incarnation on this node created the entry, and the disk lost it. The entry has no
  // reply, so a retry of its request cannot be recognized.
  if (!logs_replies_ && remote.node == node_) requests_.mark_evicted_until(remote.timestamp);
}

}  // namespace understudy::multi_writer
