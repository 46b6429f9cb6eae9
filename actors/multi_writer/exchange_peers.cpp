// What a replica knows of the others, from what each says that it has.
#include "actors/multi_writer/exchange.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace us::multi_writer {

namespace {

using namespace std::chrono_literals;

/// Then nobody else has given what is offered, and who offers knows what is here.
constexpr int offer_delay_heartbeats = 25;
/// Of one peer, that wait for its entries.
constexpr std::size_t pending_replies_max = 64;
constexpr std::size_t reserve_bytes = 8192;  ///< a small entry that frees some takes less

}  // namespace

std::vector<exchange::peer_view> exchange::peers() const {
  std::vector<peer_view> all;
  for (const auto& each : peers_) {
    const bool lacks = !each.has.covers(store_.records().applied());
    const auto since = std::max(each.has_until, opened_);
    all.push_back({each.id, hears(each), lacks ? self_.now() - since : duration{0}, each.has});
  }
  return all;
}

std::size_t exchange::awaited(const crdt::dot& entry) const {
  return static_cast<std::size_t>(std::ranges::count_if(
      peers_, [&](const peer& each) { return hears(each) && !each.has.covers(entry); }));
}

void exchange::lost(node_id node) {
  if (auto* peer = find(node)) peer->heard = peer->expected = {};
}

void exchange::doubt(node_id node) {
  if (auto* peer = find(node)) peer->doubted = true;
}

void exchange::expect(node_id node) {
  auto* peer = find(node);
  if (peer == nullptr) return;
  peer->doubted = false;
  peer->expected = self_.now();
}

bool exchange::behind() const {
  return std::ranges::any_of(peers_, [this](const peer& each) {
    return each.serves && hears(each) && !store_.records().applied().covers(each.has);
  });
}

crdt::version_vector exchange::had_apart() const {
  crdt::version_vector all;
  for (const auto& each : peers_) all.merge(each.had_apart);
  return all;
}

std::size_t exchange::heard() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(peers_, [this](const peer& each) { return hears(each); }));
}

std::size_t exchange::serving() const {
  return static_cast<std::size_t>(std::ranges::count_if(
      peers_, [this](const peer& each) { return hears(each) && each.serves && !each.went_back; }));
}

/// Some that are heard are so, and the others that are heard make no majority with this replica.
bool exchange::too_many(bool peer::*are) const {
  const auto so = static_cast<std::size_t>(
      std::ranges::count_if(peers_, [&](const peer& each) { return each.*are && hears(each); }));
  return so > 0 && heard() + 1 - so < group_.majority();
}

std::uint64_t exchange::ask(bool every) {
  ++question_;
  if (!every && group_.read_lease) leases_.ask(question_, self_.now());
  count_again_later();
  for (auto& each : peers_)
    if (!every && served_later(each))
      serve_others_later();
    else
      tell(each);
  return question_;
}

void exchange::refresh() {
  if (said_.empty() || self_.now() - said_.back().at >= heartbeats(1) / 4) say();
  (void)ask(true);
}

std::size_t exchange::reply_count(std::uint64_t question) const {
  if (mutant(bug::read_quorum_skipped)) return peers_.size();
  return static_cast<std::size_t>(std::ranges::count_if(peers_, [&](const peer& each) {
    const auto needed = mutant(bug::stale_round_reply_counted) ? 1 : question;
    return each.served >= needed && each.serves && !each.went_back;
  }));
}

/// Also by one that takes no requests: it may begin before it hears the question, and it may have
/// executed some before it was started anew.
bool exchange::all_replied(std::uint64_t question) const {
  return std::ranges::all_of(peers_, [&](const peer& each) {
    const bool has_to_come = each.stays && !mutant(bug::entries_of_restarted_ignored);
    const bool lives = (hears(each) || lately(each.expected)) && !each.doubted;
    return !lives || (has_to_come ? each.completed_round : each.echoed) >= question;
  });
}

/// Its answers count once all that it had then is here.
void exchange::settle(peer& of) {
  const auto& applied = store_.records().applied();
  while (!of.pending_replies.empty()) {
    const auto& first = of.pending_replies.front();
    if (!applied.covers(first.had) && !mutant(bug::quorum_reply_before_entries)) return;
    of.completed_round = std::max(of.completed_round, first.question);
    if (first.served) {
      of.served = std::max(of.served, first.question);
      of.leased_until = std::max(of.leased_until, first.leased_until);
    }
    of.pending_replies.pop_front();
  }
}

/// It has entries that this replica lacks, and that nobody makes any more who is heard. Of several
/// that have them the first is asked.
bool exchange::misses(const peer& giver) const {
  const auto& applied = store_.records().applied();
  if (!giver.known || !hears(giver) || applied.covers(giver.has)) return false;
  const auto missing = giver.has.difference(applied).dots();
  return std::ranges::any_of(missing, [&](const crdt::dot& last) {
    const auto gives = [&](const peer& each) {
      return hears(each) && each.has[last.origin] > applied[last.origin];
    };
    return !made_by_peer(last.origin) && &*std::ranges::find_if(peers_, gives) == &giver;
  });
}

/// Whoever makes its entries now gives them to everybody.
bool exchange::made_by_peer(crdt::origin_id origin) const {
  return std::ranges::any_of(
      peers_, [&](const peer& each) { return each.origin == origin && hears(each); });
}

/// What is not on its disk counts, too: a request that it has seen must not be executed again.
void exchange::handle_round_fields(peer& from, message::ReplicaHas::Reader has) {
  auto bytes = text_of(has.getReceived());
  from.received = crdt::version_vector::decode(bytes).value_or(crdt::version_vector{});
  from.stays = has.getStays() || !group_.strict;
  // What it had answered before it took requests counts only now that it has said it again.
  if (!std::exchange(from.serves, has.getServes()) && from.serves) from.replied = 0;
  const auto question = has.getHeardRun() == run_ ? has.getAckedRound() : 0;
  from.echoed = std::max(from.echoed, question);
  if (from.known && question > from.replied) {
    from.replied = question;
    if (from.pending_replies.size() == pending_replies_max) from.pending_replies.pop_back();
    const std::chrono::microseconds lease{has.getLeaseMicros()};
    from.pending_replies.push_back({question, from.serves, leases_.end(question, lease), from.has});
    from.pending_replies.back().had.merge(from.received);
    settle(from);
    if (!from.pending_replies.empty()) tell(from);  // a client waits: not only at the next beat
  }
  if (has.getQuestion() <= from.question) return;
  from.question = has.getQuestion();
  from.granted = grants(from, has);
  tell(from);
}

std::optional<std::vector<crdt::version_vector>> exchange::all_have() const {
  std::vector<crdt::version_vector> all;
  for (const auto& each : peers_) {
    if (!hears(each) || !each.known || !each.serves || each.confirmed == 0) return std::nullopt;
    all.push_back(each.has);
    all.back().merge(each.received);
  }
  return all;
}

void exchange::pass_on_now() {
  for (auto& each : peers_) {
    each.wanted = store_.log().last_index();
    pump(each, each.passed_on);
  }
}

/// Who lacks what it once had, because an older copy of its disk was put back, is told so: it may
/// be the only one of a majority that had a write. Once it says that its directory is as good as
/// new, it knows.
void exchange::look_at_disk(peer& of, message::ReplicaHas::Reader has) {
  of.doubts = has.getWentBack() && has.getHeardRun() == run_;
  if (!of.begun) {
    of.went_back = false;
    of.had = {};
  } else if (has.getWhole()) {
    if (of.may_have_cut) forget_taken_back(of);
    of.went_back = !of.has.covers(of.had);
  }
}

/// What no owner has any more was rightly taken back (leaderless/unshared_entries.hpp). It had been
/// told as on that one's disk before anybody got it, as there was more than a window holds.
void exchange::forget_taken_back(peer& by) {
  auto somewhere = store_.records().applied();
  for (const auto& each : peers_) {
    if (&each == &by) continue;
    if (!each.known || !hears(each)) return;
    for (const auto* some : {&each.has, &each.received, &each.had}) somewhere.merge(*some);
  }
  by.had.intersect(somewhere);
}

bool exchange::doubted() const {
  return std::ranges::any_of(peers_,
                             [this](const peer& each) { return each.doubts && hears(each); });
}

void exchange::tell(peer& to) {
  to.uncounted = !counts_for(to);
  if (to.uncounted) count_again_later();
  const auto lease = to.granted ? leases_.length() : duration{0};
  const bool asks = !to.known || to.confirmed < changed_ || to.echoed < question_;
  to.told = self_.now();
  to.asks = false;
  const auto base = std::ranges::find(said_, to.confirmed, &said::heartbeat);
  const bool whole = base == said_.end();
  std::string vector;
  const auto& on_disk = mutant(bug::unsynced_told) ? store_.records().applied() : store_.on_disk();
  (whole ? on_disk : on_disk.difference(base->vector)).encode(vector);
  std::string received;
  if (group_.strict) store_.records().applied().difference(store_.on_disk()).encode(received);
  (void)self_.send_frame<message::ReplicaHas>(
      {to.id, self_.key()}, {},
      [&](message::ReplicaHas::Builder has) {
        has.setRun(run_);
        has.setHeartbeat(heartbeat_);
        has.setHeard(to.known ? to.heartbeat : 0);
        has.setHeardRun(to.run);
        has.setQuestion(question_);
        has.setAckedRound(to.question);
        has.setVector(data_of(vector));
        has.setWhole(whole);
        has.setBegun(store_.begun() || store_.begins_again());
        has.setFull(store_.log().full());
        has.setOffers(offers_records(to));
        has.setReceived(data_of(received));
        has.setLacks(!to.pending_replies.empty() || misses(to));
        has.setWentBack(to.went_back);
        has.setServes(serves_);
        has.setAsks(asks);
        has.setOrigin(store_.origin().value);
        has.setTable(group_.table);
        has.setStays(gives_);
        has.setNoReserve(!store_.has_room(reserve_bytes));
        has.setQuiescent(quiescent_);
        has.setNumber(++number_);
        has.setWantsLease(leases_.wanted(question_));
        has.setLeaseMicros(static_cast<std::uint32_t>(lease / 1us));
        has.setUncounted(to.uncounted);
      },
      28 + (vector.size() + received.size()) / 8);
}

void exchange::tell_all() {
  changed_ = heartbeat_ + 1;  // until a later beat is confirmed
  for (auto& each : peers_) tell(each);
}

void exchange::serve(bool now) {
  if (std::exchange(serves_, now) == now) return;
  // The next owner must have these entries before it hears that it executes.
  if (group_.strict)
    for (auto& each : peers_) pump(each, each.own);
  tell_all();
}

void exchange::give() {
  if (!std::exchange(gives_, true)) tell_all();
}

bool exchange::judged() const {
  return judge().know_us + 1 >= group_.majority() && !doubted();
}

bool exchange::first_of_heard() const {
  for (const auto each : group_.replicas) {
    if (each == self_.node().id) return true;
    const auto at = std::ranges::find(peers_, each, &peer::id);
    if (hears(*at) && at->begun) return false;
  }
  return true;
}

std::optional<node_id> exchange::offering() const {
  if (!gives_) return std::nullopt;  // what comes before its log's end is settled might be cut
  for (const auto& each : peers_)
    if (hears(each) && each.offers_since != time_point{} &&
        self_.now() - each.offers_since >= heartbeats(offer_delay_heartbeats))
      return each.id;
  return std::nullopt;
}

void exchange::forget_offers() {
  for (auto& each : peers_) each.offers_since = {};
}

std::optional<duration> exchange::age() const {
  duration oldest{0};
  for (const auto& each : peers_) {
    if (each.complete == time_point{}) return std::nullopt;
    oldest = std::max(oldest, self_.now() - each.complete);
  }
  return oldest;
}

exchange::standing exchange::judge() const {
  standing all{true, true, 0};
  for (const auto& each : peers_) {
    if (!each.had_first) {
      all.every = false;
      continue;
    }
    all.begun += each.begun ? 1 : 0;
    all.know_us += each.confirmed > 0 ? 1 : 0;
    all.serve += each.serves && hears(each) ? 1 : 0;
    const bool covered = store_.records().applied().covers(*each.had_first);
    all.caught_up = all.caught_up && covered;
    all.current = all.current && (covered || !hears(each));
  }
  return all;
}

std::vector<node_id> exchange::unmet() const {
  std::vector<node_id> all;
  for (const auto& each : peers_)
    if (!each.had_first) all.push_back(each.id);
  return all;
}

}  // namespace us::multi_writer
