#include "actors/multi_writer/store.hpp"

#include "actors/multi_writer/notes.hpp"
#include "runtime/ensure.hpp"
#include "runtime/log/damage.hpp"
#include "runtime/loss/conflict_list.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace us::multi_writer {

namespace {

/// The log wants one; there are no elections.
constexpr epoch only_epoch{1};

/// Each entry tells of that many at most what its writer had seen of them.
constexpr std::size_t loose_origins_max = 64;

constexpr std::size_t read_ahead = 160;  ///< entries of a bundle
/// The memory of longer notes is given back: each entry that was read could keep megabytes.
constexpr std::size_t notes_kept_bytes = 1024;

/// Those entries of a bundle alone: the others were applied before, or cannot be yet.
entry_bytes only(std::string_view bundle, const bundle_range& range,
                 const crdt::base_vector_set& known) {
  auto some = std::make_shared<std::string>();
  crdt::entry_batch_writer writer{*some};
  crdt::entry_batch_reader reader{bundle, known};
  crdt::entry each;
  for (auto more = reader.next(each); more && *more; more = reader.next(each))
    if (each.id.origin == range.origin && each.id.number >= range.first &&
        each.id.number <= range.last)
      writer.add(each);
  return some;
}

}  // namespace

result<std::unique_ptr<store>> store::open(const ports& with, const std::string& node,
                                           const group& of) {
  return believed_when_found_twice([&] { return look(with, node, of); });
}

result<std::unique_ptr<store>> store::open_empty(const ports& with, const std::string& node,
                                                const group& of) {
  if (auto aside = set_aside(*with.disk, of.directory); !aside) return aside.error();
  return open(with, node, of);
}

result<std::unique_ptr<store>> store::look(const ports& with, const std::string& node,
                                           const group& of) {
  std::unique_ptr<store> made{new store{node, of}};
  made->with_ = with;
  auto opened =
      open_segmented_log(with.disk, with.executor, with.clock, of.directory, of.limits.log);
  if (!opened) return opened.error();
  made->log_ = std::move(*opened);
  auto copied = log_is_copied(*with.disk, of.directory);
  if (!copied) return copied.error();
  made->copied_ = *copied;
  auto losses = loss_journal::open(with, of.losses_directory(), of.limits.losses_bytes);
  if (!losses) return losses.error();
  made->losses_ = std::move(*losses);
  // Without the list, or with a damaged one, all conflicts in the log are looked at once more.
  if (auto list = read_conflict_list(*with.disk, of.losses_directory())) {
    std::string_view bytes{list->decided};
    made->decided_ = crdt::version_vector::decode(bytes).value_or(crdt::version_vector{});
  }
  if (auto restored = made->restore(); !restored) return restored.error();
  return made;
}

void store::begin(node_id self, std::function<void()> then) {
  log_->store_vote({std::max(only_epoch, log_->vote().epoch), self}, std::move(then));
}

void store::begin_again() {
  begins_again_ = true;
  log_->store_vote({log_->vote().epoch.next(), {}}, [this] { begins_again_ = false; });
}

void store::attach(caf::actor owner, callbacks calls) {
  calls_ = std::move(calls);
  losses_->attach(owner, [](const loss_journal&) {});
  log_->attach(std::move(owner), {[this](log_index durable) { wrote(durable); }, calls_.failed});
}

void store::read(log_index first, std::size_t bytes_max,
                 std::function<void(result<std::vector<log_entry>>)> then) {
  log_->read(first, bytes_max,
             [this, first, then = std::move(then)](result<std::vector<log_entry>> read) {
               const bool damaged = !read && read.error().code == errc::corrupted;
               const bool again = damaged_at_ == first;
               if (damaged || again) damaged_at_ = damaged ? first : log_index{};
               if (damaged && again) return calls_.failed(read.error());
               then(std::move(read));
             });
}

void store::wrote(log_index durable) {
  const auto last = std::min(durable, contents_.last());
  for (; on_disk_until_ < last; on_disk_until_ = on_disk_until_.next()) {
    const auto index = on_disk_until_.next();
    on_disk_.advance_to(contents_.at(index).end());
    if (const auto all = taken_at_.find(index); all != taken_at_.end()) {
      on_disk_.merge(all->second);
      taken_at_.erase(all);
    }
  }
  on_disk_.rebase(records_.applied().base());
  forget_copied();
  calls_.durable();
}

crdt::dot store::write(const crdt::request_view& what, const request_notes* notes) {
  if (records_.applied().delta_size() > loose_origins_max) {
    begin_entry(what.now_ms());
    entry_.changes = {{crdt::change_kind::base_vector, {}, {}, {}}};
    write_entry(nullptr);
  }
  begin_entry(what.now_ms());
  entry_.changes = what.changes(entry_.id, std::move(entry_.changes));
  if (notes) encode(*notes, entry_.changes, entry_.metadata);
  write_entry(notes);
  const auto id = entry_.id;
  if (batch_->size() >= limits_.bundle_bytes) (void)flush_batch();
  return id;
}

void store::begin_entry(std::int64_t now_ms) {
  if (origin_.none())
    origin_ = {mutant(bug::origin_kept) ? std::hash<std::string>{}(node_) | 1
                                        : with_.random->next() | 1};
  entry_.id = {origin_, records_.applied()[origin_] + 1};
  entry_.timestamp = clock_.next(now_ms);
  entry_.node = node_;
  entry_.context = records_.applied();
  entry_.metadata.clear();
}

void store::write_entry(const request_notes* notes) {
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
  note(entry_, notes, next_index());
}

bool store::flush_batch() {
  if (!batch_) return false;
  writer_.reset();
  // The next one has about as much: its string need not grow, and copy itself, again and again.
  batch_reserve_bytes_ = std::min(batch_->size() + batch_->size() / 8, limits_.bundle_bytes);
  append(std::exchange(batch_, nullptr), batch_range_);
  return true;
}

void store::append(entry_bytes record, const bundle_range& range) {
  if (!range.none()) bytes_since_copy_ += record->size();
  contents_.push(range, record->size());
  log_->append({next_index(), only_epoch, std::move(record)}, on_majority_);
}

void store::add_made_at(log_index place, crdt::version_vector& to) const {
  if (place <= whole_until_)
    to.merge(whole_);
  else if (place < contents_.first())
    to.merge(contents_.missing());
  else if (place <= contents_.last())
    to.advance_to(contents_.at(place).end());
  else
    to.advance_to({origin_, records_.applied()[origin_]});
}

/// Nothing tells of single records when they were changed last: at the latest now.
void store::came_whole() {
  whole_until_ = log_->last_index();
  whole_ = records_.applied();
  changed_at_.fill(whole_until_);
}

void store::note(const crdt::entry& applied, const request_notes* of, log_index place) {
  if (of && requests_.note(applied, *of) && logs_replies_)
    executed_.push_back({of->session, of->sequence});
  for (const auto& each : applied.changes)
    if (each.kind == crdt::change_kind::clear)
      changed_at_.fill(place);
    else
      changed_at_[cell_of(each.key)] = place;
}

void store::doubt_origin() {
  (void)flush_batch();
  origin_ = {};
}

/// Some are read ahead, and the records fetched that they change: waiting for memory at each would
/// take longer than all else. Errors: those of `f`, and what is malformed, once all before it was
/// told.
status store::each_entry(std::string_view bundle, const entry_function& f) {
  crdt::entry_batch_reader reader{bundle, records_.bases()};
  result<bool> more = true;
  for (bool first = true; more && *more; first = false) {
    std::size_t count = 0;
    hashes_.clear();
    for (; count < read_ahead; ++count) {
      if (count == read_.size()) read_.emplace_back();
      if (more = reader.next(read_[count]); !more || !*more) break;
      for (const auto& each : read_[count].changes) hashes_.push_back(key_hash(each.key));
    }
    entries all{read_.data(), first && more && !*more ? count : 0};
    records_.prefetch(hashes_);
    for (std::size_t i = 0; i < count; ++i) {
      const auto proceed = f(read_[i], std::exchange(all, {}));
      if (!proceed || !*proceed) {
        more = proceed;
        break;
      }
    }
    for (auto& each : std::span{read_}.first(count))
      if (each.metadata.capacity() > notes_kept_bytes) std::string{}.swap(each.metadata);
  }
  return more ? status{done{}} : more.error();
}

store::taken store::take(entry_bytes bundle, std::vector<crdt::conflict>& conflicts) {
  (void)flush_batch();
  bundle_range range;  // of what was new
  taken ended;
  const auto place = next_index();
  const auto read =
      each_entry(*bundle, [&](const crdt::entry& next, entries all) -> result<bool> {
        const auto id = next.id;
        if (!range.none() && id != crdt::dot{range.origin, range.last + 1})
          return failure{errc::corrupted, "a bundle has entries of several origins, or a gap"};
        const auto applied = records_.apply(next, &conflicts);
        if (!applied) return applied.error();
        if (*applied == crdt::apply_outcome::missing_dependencies) ended.early = id;
        if (*applied == crdt::apply_outcome::applied) {
          // The disk works while the other entries are applied.
          if (all.size() > 1 && records_.can_apply_rest(all))
            append(bundle, {id.origin, id.number, all.back().id.number});
          took(next, place);
          range = {id.origin, range.none() ? id.number : range.first, id.number};
        }
        return ended.early.none();
      });
  if (!read) ended.wrong = read.error().text;
  ended.applied = !range.none();
  const bool whole = read && ended.early.none();
  const bool logged = place != next_index();
  ensure(whole || !logged, range.first, range.last);
  if (!ended.applied || logged) return ended;
  if (!whole) bundle = only(*bundle, range, records_.bases());
  append(std::move(bundle), range);
  return ended;
}

void store::took(const crdt::entry& theirs, log_index place) {
  clock_.observe(theirs.timestamp);
  const auto notes = read_notes(theirs.metadata);
  note(theirs, notes ? &*notes : nullptr, place);
  // Made by a former seat here, and lost by the disk. Only with its answer it would be known.
  if (!logs_replies_ && theirs.node == node_) requests_.forget_until(theirs.timestamp);
}

}  // namespace us::multi_writer
