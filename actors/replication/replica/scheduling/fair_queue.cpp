// The queue is a tree of four levels: the root, the users, their flows, and the flows' subflows,
// which hold the *runs* of requests. Each branch keeps its children in the order of their turns, so
// the next request is always found by following the first children. Passing the turn moves a first
// child to the end of its list.
#include "actors/replication/replica/scheduling/fair_queue.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The time over which the rate of a flow is averaged.
constexpr duration flow_rate_window = std::chrono::seconds{1};

}  // namespace

fair_queue::branch* fair_queue::branch::find(std::uint64_t child_id) {
  const auto found = children_by_id.find(child_id);
  return found == children_by_id.end() ? nullptr : &*found->second;
}

/// Moves the first child to the end, if that child has been served.
void fair_queue::branch::pass_turn() {
  if (children.empty() || !children.front().was_served) return;
  children.front().was_served = false;
  children.front().pass_turn();
  children.splice(children.end(), children, children.begin());
}

/// Removes the next request below this branch, and counts it on each level.
void fair_queue::branch::pop() {
  was_served = true;
  served += 1;
  --size;

  // A subflow takes the request from its first run.
  if (!runs.empty()) {
    auto& run = runs.front();
    ++run.begin;
    if (run.begin == run.end) runs.pop_front();
    return;
  }

  // Any other branch takes it from its first child. A subflow's turn ends with its run.
  auto& child = children.front();
  const auto runs_before = child.runs.size();
  child.pop();
  if (child.size == 0) {
    children_by_id.erase(child.id);
    children.pop_front();
  } else if (child.runs.size() < runs_before) {
    pass_turn();
  }
}

bool fair_queue::branch::peek_subflows(const run_predicate& is_preferred,
                                       const run_predicate& visit) const {
  // As in prefer(), a flow begins its turn with its first subflow.
  if (!was_served && !is_preferred(children.front().runs.front())) return false;

  // The subflows take turns, so round n visits the run n of each preferred subflow. The first round
  // finds out how many rounds there are.
  bool has_skipped = false;
  int rounds = 1;
  for (int round = 0; round < rounds; ++round) {
    for (const auto& subflow : children) {
      if (!is_preferred(subflow.runs.front())) {
        has_skipped = true;
        continue;
      }
      const auto count = static_cast<int>(subflow.runs.size());
      rounds = std::max(rounds, count);
      if (round >= count) continue;
      if (!visit(*std::next(subflow.runs.begin(), round))) return false;
    }
  }
  return !has_skipped;
}

void fair_queue::branch::extract_if(const std::function<bool(request_run&)>& matches,
                                    std::vector<request_run>& out) {
  for (auto run = runs.begin(); run != runs.end();) {
    if (!matches(*run)) {
      ++run;
      continue;
    }
    size -= run->end - run->begin;
    out.push_back(std::move(*run));
    run = runs.erase(run);
  }

  // Do the same in the children, and remove those that become empty.
  for (auto& child : children) {
    const auto size_before = child.size;
    child.extract_if(matches, out);
    size -= size_before - child.size;
    if (child.size == 0) children_by_id.erase(child.id);
  }
  children.remove_if([](const branch& each) { return each.size == 0; });
}

void fair_queue::push(subflow_id id, request_run run, time_point now) {
  // Descend to the subflow. A user, flow or subflow that is new waits behind its siblings.
  const auto count = run.end - run.begin;
  auto* at = &root_;
  for (const auto child_id : {id.user, id.flow, id.subflow}) {
    at->size += count;
    const auto [entry, is_new] = at->children_by_id.try_emplace(child_id);
    if (is_new) entry->second = at->children.insert(at->children.end(), branch{child_id, now, now});
    at = &*entry->second;
  }
  at->size += count;
  at->runs.push_back(std::move(run));
}

void fair_queue::prefer(const run_predicate& is_preferred) {
  if (empty()) return;
  // If a flow could begin its turn with any subflow, its first subflow might never be served.
  auto& flow = root_.children.front().children.front();
  if (!flow.was_served) return;
  auto& subflows = flow.children;
  const auto found = std::ranges::find_if(
      subflows, [&](const branch& subflow) { return is_preferred(subflow.runs.front()); });
  if (found != subflows.end()) subflows.splice(subflows.begin(), subflows, found);
}

void fair_queue::peek(const run_predicate& is_preferred, const run_predicate& visit) const {
  for (const auto& user : root_.children)
    for (const auto& flow : user.children)
      if (!flow.peek_subflows(is_preferred, visit)) return;
}

void fair_queue::end_turn() {
  root_.pass_turn();
}

std::vector<request_run> fair_queue::extract_if(const std::function<bool(request_run&)>& matches) {
  std::vector<request_run> extracted;
  root_.extract_if(matches, extracted);
  return extracted;
}

wait_estimate fair_queue::estimate(subflow_id id, time_point now) {
  auto* const user = root_.find(id.user);
  auto* const flow = user == nullptr ? nullptr : user->find(id.flow);
  if (flow == nullptr) return {};
  const auto backlog_age = now - flow->created_at;
  if (flow->served == 0) return {.backlog_age = backlog_age};

  // Measure the mean time between two requests of the flow. Scaling the count down to the window
  // keeps that mean, and lets the old history fade out.
  using seconds = std::chrono::duration<double>;
  const seconds interval = seconds{now - flow->measured_since} / flow->served;
  if (now - flow->measured_since > flow_rate_window) {
    flow->served = flow_rate_window / interval;
    flow->measured_since = now - flow_rate_window;
  }

  // Each request of the same subflow, and the new request, may wait for one turn of every subflow.
  const auto* subflow = flow->find(id.subflow);
  const auto in_subflow = subflow == nullptr ? 0 : subflow->size;
  const auto ahead = std::min(flow->size, (in_subflow + 1) * flow->children.size());
  const auto wait = std::min<seconds>(interval * static_cast<double>(ahead), std::chrono::hours{1});
  return {std::chrono::duration_cast<duration>(wait), backlog_age};
}

}  // namespace understudy
