// Which peers get this replica's entries and questions at once, and which a little later.
#include "actors/multi_writer/exchange.hpp"

#include <algorithm>
#include <utility>

namespace us::multi_writer {

namespace {

/// After that, who is not among the first gets what the first have got at once.
constexpr duration others_later_by = std::chrono::milliseconds{4};
/// Leaderless: they wait so long while writes go on and the first ones acknowledge them.
constexpr duration others_later_by_max = std::chrono::milliseconds{20};
/// Where all lead, so many frames go at once in that time. What comes then, and no client waits
/// for, goes together: each frame costs as much, however little is in it. Fewer would make more
/// writes collide.
constexpr unsigned at_once_max = 4;

}  // namespace

/// Only while the first ones and this replica are a majority that can answer and write.
bool exchange::served_later(const peer& to) const {
  if (!group_.strict || to.first || !serves_) return false;
  const auto able = [this](const peer& each) {
    return each.first && hears(each) && each.serves && each.stays && !each.doubted && !each.full &&
           !each.went_back;
  };
  const auto first = static_cast<std::size_t>(std::ranges::count_if(peers_, able));
  return first + 1 >= group_.majority();
}

void exchange::give_own(peer& to, bool waits) {
  const bool gathers = !group_.strict && !waits && gave_ > at_once_max;
  if (!gathers && !served_later(to)) return pump(to, to.own, waits);
  const auto origin = store_.origin();
  const bool lacks = to.has[origin] < store_.records().applied()[origin];
  if (lacks && to.own.next <= newest_own_) serve_others_later();
}

void exchange::count_frame() {
  const auto now = self_.now();
  if (now - gave_since_ >= others_later_by) {
    gave_since_ = now;
    gave_ = 0;
  }
  ++gave_;
}

void exchange::serve_others_later() {
  if (std::exchange(others_wait_, true)) return;
  self_.after(others_later_by, [this, before = under_way{question_, newest_own_, on_majority_}] {
    others_wait_ = false;
    serve_others(before);
  });
}

/// `before`: others_later_by ago.
void exchange::serve_others(const under_way& before) {
  const auto open = [this](std::uint64_t question) {
    return group_.strict && reply_count(question) + 1 < group_.majority();
  };
  const bool unanswered = open(before.question);
  const bool steady = group_.strict && !unanswered && newest_own_ > before.newest &&
                      on_majority() > before.on_majority;
  for (auto& each : peers_) {
    if (steady && self_.now() - each.own.sent_at < others_later_by_max)
      give_own(each);
    else
      pump(each, each.own, group_.strict);
    if (unanswered && !each.first) tell(each);
  }
  if (!unanswered && open(question_)) serve_others_later();
}

exchange::progress exchange::progress_of(const peer& of) const {
  return {of.echoed, of.has[store_.origin()]};
}

/// `later` has just said more than `before`. It had been served later than the first ones: one of
/// them that has not even got as far as `before` is slower.
void exchange::compare_speed(peer& later, const progress& before) {
  if (later.first) return;
  const auto now = progress_of(later);
  const auto slower = std::ranges::find_if(peers_, [&](const peer& each) {
    const auto theirs = progress_of(each);
    return each.first && ((now.question > before.question && theirs.question <= before.question) ||
                          (now.entry > before.entry && theirs.entry <= before.entry));
  });
  if (slower == peers_.end()) return;
  slower->first = false;
  later.first = true;
}

}  // namespace us::multi_writer
