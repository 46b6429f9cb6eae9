#include "actors/multi_writer/exchange.hpp"

#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace us::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr time_point long_ago{-1h};

/// A question and its answer take less. An owner that dies may hold others up for as long.
duration lease_length(const timing& of) {
  return std::max<duration>(10ms, of.heartbeat / 2);
}

/// What a peer was told so many beats ago can be the base of what it is told now.
constexpr std::size_t said_max = 64;
/// Entries of others are passed on when they are older, and the peer has got no newer ones of the
/// same origin for as long.
constexpr std::size_t relay_after_heartbeats = 25;
constexpr std::uint64_t quiesce_after_heartbeats = 2 * relay_after_heartbeats;
constexpr int retransmit_after_heartbeats = 10;
constexpr int offer_timeout_heartbeats = 50;
constexpr unsigned doublings_max = 6;
constexpr std::size_t disk_bytes_per_us = 10;   ///< of a slow disk, syncs included
constexpr std::size_t frame_bytes = 1u << 20;   ///< of entries; a longer one goes alone
constexpr std::size_t large_bytes = 32u << 10;  ///< of a bundle that is worth a frame and a sync

}  // namespace

exchange::exchange(node_actor& self, const group& of, store& own, callbacks calls)
    : self_(self),
      group_(of),
      store_(own),
      calls_(std::move(calls)),
      run_(self.node().ports.random->next() | 1),
      opened_(self.now()),
      leases_(self.node().id, lease_length(self.node().timing), of.strict ? opened_ : long_ago),
      gives_(!of.strict) {
  for (const auto each : of.replicas) {
    if (each == self.node().id) continue;
    peers_.emplace_back().id = each;
    // Whoever executes next has everything first.
    peers_.back().first = peers_.size() < of.majority();
  }
}

exchange::peer* exchange::find(node_id node) {
  const auto at = std::ranges::find(peers_, node, &peer::id);
  return at == peers_.end() ? nullptr : &*at;
}

bool exchange::lately(time_point when) const {
  const duration silence = self_.node().timing.heartbeat_silence_max;
  return when != time_point{} && self_.now() - when <= std::max(silence, heartbeats(10));
}

/// A peer that rests is silent for longer. Once this replica has woken up, it has to answer as soon
/// as any other.
bool exchange::hears(const peer& from) const {
  if (from.run == 0 || from.heard == time_point{}) return false;
  return lately(from.heard) ||
         (from.quiescent && lately(from.heard + quiescent_interval()) && (quiescent_ || lately(woke_)));
}

// -- resting

duration exchange::quiescent_interval() const {
  return std::max(duration{1s}, duration{self_.node().timing.heartbeat_silence_max} / 3);
}

/// All are heard and have the same on their disks, and nothing is on its way. Leaderless owners are
/// never calm: which of them serve has to be known at any time.
bool exchange::calm() const {
  const auto& applied = store_.records().applied();
  if (group_.strict || heartbeat_ - moved_ < quiesce_after_heartbeats || !asked_.empty()) return false;
  if (said_.back().end != store_.log().last_index() || said_.back().vector != applied) return false;
  return std::ranges::all_of(peers_, [&](const peer& each) {
    return hears(each) && each.has == applied && each.own.sent.empty() &&
           each.passed_on.sent.empty();
  });
}

bool exchange::is_quiescent() const {
  return quiescent_ && calm() &&
         std::ranges::none_of(peers_, [this](const peer& each) { return has_news_for(each); });
}

// -- what each has

void exchange::tick() {
  say();
  if (const bool now = calm(); std::exchange(quiescent_, now) != now) {
    changed_ = heartbeat_;
    woke_ = self_.now();
  }
  const duration pause = duration{self_.node().timing.heartbeat_silence_max} / 3;
  for (auto& each : peers_) {
    settle(each);  // all records may have come
    if (has_news_for(each) || self_.now() - each.told >= pause) tell(each);
    for (auto* f : {&each.own, &each.passed_on}) {
      repeat(each, *f);
      pump(each, *f);
    }
  }
}

void exchange::say() {
  said now{++heartbeat_, self_.now(), store_.on_disk(), store_.log().last_index(), store_.log().full()};
  if (said_.empty() || said_.back().vector != now.vector || said_.back().full != now.full)
    changed_ = moved_ = heartbeat_;
  said_.push_back(std::move(now));
  if (said_.size() > said_max) said_.pop_front();
  if (auto all = everywhere()) common_ = std::move(*all);
}

/// What it has not confirmed, or waits for. A peer that is silent hears of this one soon enough.
bool exchange::has_news_for(const peer& to) const {
  if (!hears(to)) return false;
  return !to.known || to.asks || to.went_back || to.confirmed < changed_ || to.echoed < question_ ||
         needs_records(to) || !to.pending_replies.empty() || misses(to);
}

void exchange::hear(message::ReplicaHas::Reader has, const sender& from) {
  auto* peer = find(from.node);
  auto bytes = text_of(has.getVector());
  const auto more = crdt::version_vector::decode(bytes);
  if (peer == nullptr || !more || has.getRun() == 0) return;
  if (has.getTable() != group_.table) return;
  const auto before = progress_of(*peer);
  const bool again = !hears(*peer) || peer->run != has.getRun();
  if (peer->run != has.getRun()) on_peer_restarted(*peer, has.getRun());
  peer->heard = self_.now();
  peer->doubted = false;
  peer->heartbeat = std::max(peer->heartbeat, has.getHeartbeat());
  const bool heard_this_run = has.getHeardRun() == run_ && has.getHeard() > 0;
  peer->confirmed = heard_this_run ? std::max(peer->confirmed, has.getHeard()) : 0;
  peer->begun = has.getBegun();
  peer->full = has.getFull();
  peer->no_reserve = has.getNoReserve();
  peer->quiescent = has.getQuiescent();
  const bool waits_for_less = quiescent_ && !peer->quiescent;
  peer->asks = peer->asks || has.getAsks() || waits_for_less;
  peer->origin = {has.getOrigin()};
  if (!has.getOffers())
    peer->offers_since = {};
  else if (peer->offers_since == time_point{})
    peer->offers_since = self_.now();
  if (has.getWhole() && !std::exchange(peer->known, true)) peer->known_since = self_.now();
  learn(*peer, *more);
  if (group_.strict) heed_lease(*peer, has);
  if (again) peer->had_apart = peer->has;
  if (peer->known && !peer->had_first) peer->had_first = peer->has;
  if (has.getLacks()) peer->wanted = store_.log().last_index();
  if (group_.strict) look_at_disk(*peer, has);
  handle_round_fields(*peer, has);
  compare_speed(*peer, before);
  const auto told = std::ranges::find(said_, peer->confirmed, &said::heartbeat);
  if (peer->known && told != said_.end() && store_.records().applied().covers(peer->has))
    peer->complete = std::max(peer->complete, told->at);
  for (auto then = said_.rbegin(); then != said_.rend() && then->at > peer->has_until; ++then)
    if (peer->has.covers(then->vector)) peer->has_until = then->at;
  confirm(*peer, peer->own);
  confirm(*peer, peer->passed_on);
  // It ignores the entries of a run that it has not heard.
  if (group_.strict && has.getHeardRun() != run_) tell(*peer);
  give_own(*peer);
  pump(*peer, peer->passed_on);
  calls_.heard();
}

/// The peer was opened anew: it may have less than before. What comes late of its former run does
/// this, too, and the next beat once more: nothing tells which of two runs is the newer.
void exchange::on_peer_restarted(peer& with, std::uint64_t run) {
  with.run = run;
  if (group_.strict) forget_early();  // it may have taken them back
  with.heartbeat = with.confirmed = with.question = 0;
  with.echoed = with.replied = with.completed_round = with.served = with.number = 0;
  with.leased_until = {};
  with.counted = {};
  with.pending_replies.clear();
  with.known = false;
  with.may_have_cut = !std::exchange(with.stays, false);
  if (!with.may_have_cut)
    with.had.merge(with.has);
  else
    with.had_first.reset();  // it may have taken something of that back
  with.has = {};
  with.supplied.clear();
  with.own.again(store_.contents().first());
  with.passed_on.again(store_.contents().first());
}

void exchange::learn(peer& of, const crdt::version_vector& more) {
  for (const auto& last : more.dots())
    if (!of.has.covers(last)) of.supplied[last.origin] = self_.now();
  of.has.merge(more);
  of.has.rebase(store_.records().applied().base());
  const auto own = store_.origin();
  if (own.none() || of.has[own] <= store_.records().applied()[own]) return;
  self_.node().ports.log->write(
      severity::event, self_.node().name + ": " + self_.node().name_of(of.id) +
                           " has entries of this node that it does not know: its memory and disk "
                           "were set back. It goes on under a new origin");
  store_.doubt_origin();
  for (auto& each : peers_) each.passed_on.again(store_.contents().first());
}

// -- giving

void exchange::flow::again(log_index from) {
  next = std::min(next, from);
  sent.clear();
  bytes = 0;
}

void exchange::confirm(const peer& by, flow& of) {
  const auto& contents = store_.contents();
  while (!of.sent.empty()) {
    const auto first = of.sent.front();
    if (first.index >= contents.first() && !by.has.covers(contents.at(first.index).end())) return;
    of.sent.pop_front();
    of.bytes -= first.bytes;
    of.moved = self_.now();
    of.tries = 0;
  }
}

/// Sends again what the peer has not confirmed in time. Not while that may still be on its way:
/// links keep the order, so a peer that has heard no later beat has not got the entries yet.
void exchange::repeat(const peer& to, flow& f) {
  if (f.sent.empty()) return;
  if (to.confirmed <= f.sent.front().heartbeat) {
    f.moved = self_.now();
    return;
  }
  const std::chrono::microseconds to_write{f.bytes / disk_bytes_per_us};
  const auto timeout =
      (heartbeats(retransmit_after_heartbeats) + to_write) * (1 << std::min(f.tries, doublings_max));
  if (self_.now() - f.moved < timeout) return;
  ++f.tries;
  f.moved = self_.now();
  f.again(f.sent.front().index);
}

/// It lacks what this log has forgotten.
bool exchange::needs_records(const peer& who) const {
  return who.known && !who.has.covers(store_.contents().missing());
}

/// First this replica gets what the other one had on its disk. An old copy of a disk may have
/// additions to counters that were taken here long ago: merged with the records as they are now,
/// these would count once more. Not for ever: that one's log may have forgotten its entries, too.
bool exchange::offers_records(const peer& to) const {
  if (!store_.begun() || !needs_records(to)) return false;
  const bool has_theirs = to.had_first && store_.records().applied().covers(*to.had_first);
  return has_theirs || self_.now() - to.known_since >= heartbeats(offer_timeout_heartbeats);
}

std::optional<crdt::version_vector> exchange::everywhere() const {
  auto all = store_.on_disk();
  for (const auto& each : peers_) {
    if (!each.known || !store_.records().applied().covers(each.has)) return std::nullopt;
    all.intersect(each.has);
  }
  return all;
}

exchange::wish exchange::wants(const peer& to, const flow& f, log_index index) const {
  const auto& range = store_.contents().at(index);
  if (range.none() || to.has.covers(range.end())) return wish::skip;
  const bool own = range.origin == store_.origin();
  if (own != (&f == &to.own)) return wish::skip;
  if (own) return wish::send;
  if (index <= to.wanted && (group_.strict || !made_by_peer(range.origin))) return wish::send;
  const auto at = to.supplied.find(range.origin);
  const bool supplied =
      at != to.supplied.end() && self_.now() - at->second < heartbeats(relay_after_heartbeats);
  return supplied ? wish::wait : wish::send;
}

log_index exchange::end_of(const peer& to, const flow& f) const {
  // A delete is let through when it is executed, and joins the log only at the end of its turn.
  if (to.full) return std::min(let_through_, store_.log().last_index());
  if (&f == &to.own) return store_.log().last_index();
  if (said_.size() < relay_after_heartbeats) return to.wanted;
  return std::max(to.wanted, said_[said_.size() - relay_after_heartbeats].end);
}

/// Nothing goes to an owner that may still cut the end of its log: it would count for a majority
/// with what it cuts.
void exchange::pump(peer& to, flow& f, bool waits) {
  const auto& contents = store_.contents();
  if (!gives_ || !to.known || !hears(to) || needs_records(to)) return;
  if (group_.strict && !to.stays) return;
  f.next = std::max(f.next, contents.first());
  const auto end = end_of(to, f);
  while (!f.reading && f.bytes < group_.limits.window_bytes) {
    auto wish = wish::skip;
    while (f.next <= end && (wish = wants(to, f, f.next)) == wish::skip) f.next = f.next.next();
    if (f.next > end || wish == wish::wait) return;
    const auto some = store_.log().cached(f.next, frame_bytes);
    if (!some.empty()) {
      if (!send(to, f, some, waits)) return;
      continue;
    }
    f.reading = true;
    store_.read(f.next, frame_bytes, [this, &to, &f](result<std::vector<log_entry>> read) {
      f.reading = false;
      const bool fits = read && !read->empty() && read->front().index == f.next &&
                        f.next >= store_.contents().first();
      if (fits && send(to, f, *read, false)) pump(to, f);
    });
  }
}

/// Of these entries, which begin with the flow's next one, those that are wanted. False: they
/// cannot be sent now.
bool exchange::send(peer& to, flow& f, const std::vector<log_entry>& some, bool waits) {
  const auto end = end_of(to, f);
  std::vector<const log_entry*> chosen;
  std::size_t bytes = 0;
  auto next = f.next;
  for (const auto& each : some) {
    const auto wish = each.index > end ? wish::wait : wants(to, f, each.index);
    if (wish == wish::wait) break;
    next = each.index.next();
    if (wish == wish::skip) continue;
    chosen.push_back(&each);
    bytes += each.bytes->size();
  }
  if (chosen.empty()) {
    f.next = next;
    return true;
  }
  const auto sent = self_.send_frame<message::EntryBundles>(
      {to.id, self_.key()}, {},
      [&](message::EntryBundles::Builder entries) {
        auto list = entries.initBundles(static_cast<unsigned>(chosen.size()));
        for (unsigned i = 0; i < list.size(); ++i) list.set(i, data_of(*chosen[i]->bytes));
        entries.setWaits(waits || group_.strict);
        entries.setFrees(to.full);
        entries.setRun(group_.strict ? run_ : 0);
      },
      16 + 2 * chosen.size() + bytes / 8);
  if (sent != errc::none) return false;
  f.next = next;
  f.sent_at = self_.now();
  if (f.sent.empty()) f.moved = self_.now();
  for (const auto* each : chosen) f.sent.push_back({each->index, each->bytes->size(), heartbeat_});
  f.bytes += bytes;
  return true;
}

void exchange::send_new(acknowledgement wanted) {
  newest_own_ = store_.log().last_index();
  others_wanted_ = wanted != acknowledgement::async;
  count_frame();
  const auto newest = store_.log().cached(newest_own_, 1);
  const bool large =
      !group_.strict && !newest.empty() && newest.front().bytes->size() >= large_bytes;
  for (auto& each : peers_)
    if (wanted == acknowledgement::all || large)
      pump(each, each.own, true);
    else
      give_own(each, wanted != acknowledgement::async);
}

}  // namespace us::multi_writer
