#include "runtime/simulation/checkers/search/entry_list.hpp"

#include <algorithm>

namespace understudy::checkers {

namespace {

struct timed_event {
  std::size_t position;
  std::uint32_t operation;
  bool is_invocation;
};

/// Returns the invocations of `subset`, and its completions before `until`, in history order.
std::vector<timed_event> events_of(const history& hist, const std::vector<std::size_t>& subset,
                                   std::size_t until) {
  std::vector<timed_event> events;
  for (std::uint32_t i = 0; i < subset.size(); ++i) {
    const auto& op = hist[subset[i]];
    events.push_back({op.invoked_at, i, true});
    if (op.completed_at < until) events.push_back({op.completed_at, i, false});
  }
  std::ranges::sort(events, {}, &timed_event::position);
  return events;
}

}  // namespace

entry_list::entry_list(const history& hist, const std::vector<std::size_t>& subset,
                       std::size_t until) {
  const auto events = events_of(hist, subset, until);

  // Link the events in order, after the sentinel. `calls` holds the entry of each operation's
  // invocation, so that the completion can be matched with it.
  std::vector<entry> calls(subset.size());
  nodes_.resize(events.size() + 1);
  for (entry e = 1; e < nodes_.size(); ++e) {
    const auto& from = events[e - 1];
    auto& to = nodes_[e];
    to.operation = from.operation;
    to.is_invocation = from.is_invocation;
    to.previous = e - 1;
    nodes_[e - 1].next = e;
    if (from.is_invocation)
      calls[from.operation] = e;
    else
      nodes_[calls[from.operation]].match = e;
  }
}

// The entry keeps its own links, so that relink() can put it back (Knuth's "dancing links").
void entry_list::unlink(entry e) {
  const auto& n = nodes_[e];
  nodes_[n.previous].next = n.next;
  if (n.next != tail) nodes_[n.next].previous = n.previous;
}

void entry_list::relink(entry e) {
  const auto& n = nodes_[e];
  nodes_[n.previous].next = e;
  if (n.next != tail) nodes_[n.next].previous = e;
}

void entry_list::lift(entry call) {
  unlink(call);
  if (nodes_[call].match != head) unlink(nodes_[call].match);
}

void entry_list::unlift(entry call) {
  // Undo lift() in reverse order, because the two entries may be neighbors.
  if (nodes_[call].match != head) relink(nodes_[call].match);
  relink(call);
}

}  // namespace understudy::checkers
