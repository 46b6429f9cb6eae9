#include "actors/multi_writer/losing.hpp"

#include "actors/multi_writer/notes.hpp"
#include "actors/multi_writer/reporting.hpp"
#include "runtime/service/record.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace us::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr duration pause = 1s;
constexpr duration list_pause = 5s;
constexpr std::size_t read_bytes = 1u << 20;
constexpr std::size_t known_max = 16;  ///< of a record: more live side by side in no real cluster

/// Which of them are not lost, by their requests. A client may have sent one to several replicas.
std::set<std::pair<session_id, request_sequence>> kept_in(const std::vector<contender>& all,
                                                          const std::vector<lost_write>& lost) {
  std::vector<bool> gone(all.size());
  for (const auto& each : lost) gone[each.which] = true;
  std::set<std::pair<session_id, request_sequence>> kept;
  for (std::size_t i = 0; i < all.size(); ++i)
    if (const auto request = gone[i] ? std::nullopt : read_notes(all[i].notes))
      kept.emplace(request->session, request->sequence);
  return kept;
}

}  // namespace

losing::losing(node_actor& self, const group& of, store& own, const exchange& others)
    : self_(self),
      group_(of),
      store_(own),
      others_(others),
      decided_(own.decided()),
      salvage_(self, of, own, others,
               {[this](const crdt::conflict& each) {
                  met(each.key, each.is_late);
                  count_conflict(self_.node(), group_, each);
                },
                [this](const crdt::entry& lost) { unreadable(lost); },
                [this](noted then) { note(std::exchange(unreadable_, {}), std::move(then)); }}) {}

void losing::met(const std::string& key, bool late) {
  conflicts_.met(key);
  list_changed_ = true;
  if (contested_.size() >= contested_max && !contested_.contains(key)) {
    ++untold_;
    return;
  }
  const auto [at, added] = contested_.try_emplace(key);
  auto& contest = at->second;
  if (added) contest.since = everywhere_until_.next();
  if (late) contest.since = store_.contents().first();
  contest.untold = contest.untold || forgotten_;
  contest.again = true;
  if (added || contest.untold) know_living(key, contest);
}

void losing::took_records() {
  given_ = others_.had_apart();
  looks_at_given_ = false;  // the present look has begun without it
}

void losing::tick() {
  salvage_.tick();
  write_list();
  const auto& contents = store_.contents();
  if (everywhere_until_ < contents.first().previous()) {
    forgotten_ = true;
    everywhere_until_ = contents.first().previous();
  }
  const auto everywhere = others_.everywhere();
  if (!everywhere) return;
  if (forgotten_ && everywhere->covers(contents.missing())) forgotten_ = false;
  store_.have_all(*everywhere);
  while (everywhere_until_ < contents.last() &&
         everywhere->covers(contents.at(everywhere_until_.next()).end()))
    everywhere_until_ = everywhere_until_.next();
  if (looking_ || self_.now() - looked_ < pause) return;
  // Nothing more can be decided while some leader gets nothing.
  if (!given_ && (contested_.empty() || *everywhere == everywhere_)) return;
  everywhere_ = *everywhere;
  look();
}

void losing::write_list() {
  if (!list_changed_ || self_.now() - listed_ < list_pause) return;
  list_changed_ = false;
  listed_ = self_.now();
  conflict_list list{contested_.size(), conflicts_.busiest([this](const std::string& key) {
                       return contested_.contains(key);
                     })};
  if (!decided_.empty()) decided_.encode(list.decided);
  self_.run_job(
      lane::bulk,
      [disk = self_.node().ports.disk, directory = group_.losses_directory(),
       list = std::move(list)] { return write_conflict_list(*disk, directory, list); },
      [](const status&) {});  // the next one may succeed
}

// -- looking for the writes

void losing::look() {
  looking_ = true;
  looks_at_given_ = given_.has_value();
  last_ = store_.log().last_index();
  next_ = looks_at_given_ ? store_.contents().first() : last_.next();
  for (auto& [key, each] : contested_) {
    next_ = std::min(next_, each.since);
    each.untold = each.untold || each.since < store_.contents().first();
    each.again = false;
    each.looked = true;
    each.writes.clear();
  }
  next_ = std::max(next_, store_.contents().first());
  resume_scan();
}

void losing::resume_scan() {
  const auto& contents = store_.contents();
  if (next_ < contents.first()) return give_up();
  while (next_ <= last_ && contents.at(next_).none()) next_ = next_.next();  // records, no entries
  if (next_ > last_) return judge();
  store_.read(next_, read_bytes, [this](result<std::vector<log_entry>> read) {
    if (!read || read->empty()) return give_up();
    for (const auto& each : *read)
      if (each.index <= last_) find_in(each);
    next_ = read->back().index.next();
    resume_scan();
  });
}

/// The log has forgotten some of it meanwhile: the next look begins later.
void losing::give_up() {
  looking_ = false;
  looked_ = self_.now();
  everywhere_ = {};
}

void losing::find_in(const log_entry& record) {
  if (record_type_of(*record.bytes) != log_record_type::bundle) return;
  crdt::entry_batch_reader bundle{*record.bytes, store_.records().bases()};
  crdt::entry each;
  const auto add = [&](contest& to, const crdt::change& change, const crdt::write_effect& what) {
    if (record.index < to.since) return;
    auto* last = to.writes.empty() ? nullptr : &to.writes.back();
    if (last != nullptr && last->id == each.id && last->path == what.path)
      last->kind = what.kind;  // the same request changed it twice
    else
      to.writes.push_back({each.id, each.timestamp, std::string{each.node}, change.base, each.context,
                           what.kind, change.resolves_siblings || !what.path.empty(), what.path, record.index,
                           whole_notes(each)});
  };
  for (auto more = bundle.next(each); more && *more; more = bundle.next(each))
    for (const auto& change : each.changes)
      for (const auto& what : crdt::effects_of(change)) {
        if (what.kind == crdt::change_kind::clear)
          for (auto& [key, one] : contested_) add(one, change, what);
        else if (auto* one = contest_of(each, change.key))
          add(*one, change, what);
      }
}

/// Null: nobody has met there.
losing::contest* losing::contest_of(const crdt::entry& from, std::string_view key) {
  const auto at = contested_.find(key);
  if (at != contested_.end()) return &at->second;
  if (!looks_at_given_ || contested_.size() >= contested_max || !undone(from, key)) return nullptr;
  auto& made = contested_[std::string{key}];
  made.since = store_.contents().first();
  made.looked = true;
  made.untold = forgotten_;
  know_living(key, made);
  return &made;
}

/// Whether the others had not seen that write of this node, and the record shows another's.
bool losing::undone(const crdt::entry& from, std::string_view key) const {
  if (from.node != self_.node().name || given_->covers(from.id)) return false;
  if (store_.records().get(key).form == crdt::record_form::cells) return true;
  const auto living = store_.records().siblings_of(key);
  return !living.empty() && living.front().node != from.node;
}

/// What their writers had seen is not known. Here it counts as all that they can have seen: so
/// nothing is listed that they may have built on.
void losing::know_living(std::string_view key, contest& in) const {
  const auto living = store_.records().siblings_of(key);
  crdt::version_vector seen;
  for (auto last : store_.records().applied().dots()) {
    for (const auto& each : living)
      if (each.id.origin == last.origin) last.number = std::min(last.number, each.id.number - 1);
    seen.advance_to(last);
  }
  if (given_) seen.intersect(*given_);
  for (const auto& each : living)
    if (in.known.size() < known_max &&
        std::ranges::find(in.known, each.id, &contender::id) == in.known.end())
      in.known.push_back({.id = each.id,
                          .stamp = each.timestamp,
                          .node = each.node,
                          .base = {},
                          .seen = seen,
                          .settles = true});
}

// -- deciding

void losing::judge() {
  std::map<loss_key, loss> lost;  // a request may lose several records: it is one loss
  for (auto at = contested_.begin(); at != contested_.end();) {
    auto& [key, contest] = *at;
    const bool looked = contest.looked;
    if (looked)
      for (auto& each : lost_in(key, contest)) {
        const auto [one, added] = lost.try_emplace(each.key, each);
        if (!added) one->second.keys.push_back(key);
      }
    const bool over = looked && !contest.again && contest.decided;
    if (over && contest.untold) ++untold_;
    list_changed_ = list_changed_ || over;
    at = over ? contested_.erase(at) : std::next(at);
  }
  if (looks_at_given_) given_.reset();
  looking_ = false;
  looked_ = self_.now();
  if (const auto untold = std::exchange(untold_, 0); untold > 0)
    self_.node().ports.log->write(
        severity::event, self_.node().name + ": " + std::to_string(untold) + " records of " +
                             group_.name() +
                             " were written at nodes that did not reach each other for longer "
                             "than the log reaches back: of the requests that have no effect there "
                             "only the last is listed, and without its content");
  std::vector<loss> all;
  for (auto& [key, each] : lost) all.push_back(std::move(each));
  note(std::move(all), [this, looked_at = everywhere_, over = contested_.empty()](bool done) {
    unlisted_ = unlisted_ || !done;
    if (!over || unlisted_ || given_) return;  // the next start looks at all once more
    decided_ = looked_at;
    list_changed_ = true;
  });
}

std::vector<loss> losing::lost_in(const std::string& key, contest& one) const {
  auto& all = one.writes;
  for (auto& each : one.known)
    if (std::ranges::find(all, each.id, &contender::id) == all.end()) all.push_back(each);
  sort_by_time(all);
  const auto same = [](const contender& a, const contender& b) {
    return a.id == b.id && a.path == b.path;
  };
  const auto twice = std::ranges::unique(all, same);  // it came by entries and by records
  all.erase(twice.begin(), twice.end());
  const auto count = decided(all, everywhere_);
  std::vector<loss> lost;
  const auto gone = count > 0 ? lost_of(all, count) : std::vector<lost_write>{};
  const auto kept = kept_in(all, gone);
  for (const auto& each : gone) {
    const auto& write = all[each.which];
    const auto request = read_notes(write.notes);
    const bool of_client = request || write.place.none();
    const bool elsewhere = request && kept.contains({request->session, request->sequence});
    if (write.node == self_.node().name && of_client && !elsewhere)
      lost.push_back(
          loss_of(write, {key}, all[each.by].node + " wrote the same record and had not seen it"));
  }
  one.decided = count == all.size();
  one.known.clear();
  one.since = last_;
  for (auto i = count; i < all.size(); ++i)
    if (all[i].place.none())
      one.known.push_back(std::move(all[i]));
    else
      one.since = std::min(one.since, all[i].place);
  all = {};
  return lost;
}

loss losing::loss_of(const contender& lost, std::vector<std::string> keys, std::string reason) const {
  const auto request = read_notes(lost.notes).value_or(request_notes{});
  return {.key = {{lost.id.origin.value}, {lost.id.number}, 0},
          .kind = loss_kind::ACKNOWLEDGED,
          .service = group_.service.name(),
          .partition = group_.partition,
          .from = lost.node,
          .node = self_.node().name,
          .reason = std::move(reason),
          .made_ms = lost.stamp.ms(),
          .lost_ms = self_.node().ports.clock->wall_ms(),
          .session = request.session,
          .sequence = request.sequence,
          .keys = std::move(keys),
          .type = request.type,
          .body = std::string{request.body}};
}

void losing::unreadable(const crdt::entry& lost) {
  std::vector<std::string> keys;
  for (const auto& each : lost.changes)
    if (!each.key.empty()) keys.emplace_back(each.key);
  const contender made{.id = lost.id,
                       .stamp = lost.timestamp,
                       .node = std::string{lost.node},
                       .base = {},
                       .seen = {},
                       .notes = whole_notes(lost)};
  unreadable_.push_back(
      loss_of(made, std::move(keys), "the log was damaged before other nodes had all of it"));
}

void losing::note(std::vector<loss> lost, noted then) {
  store_.losses().add(std::move(lost), [this, then = std::move(then)](const auto& added) {
    if (!added)
      self_.node().ports.log->write(severity::error, "losses_not_noted",
                                    {{"service", group_.name()}, {"why", added.error().text}});
    then(static_cast<bool>(added));
  });
}

}  // namespace us::multi_writer
