#include "actors/replica/scheduling/fair_queue.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The time over which the rate of a flow is averaged.
constexpr duration flow_rate_window = std::chrono::seconds{1};

template <class Member>
void pass_turn(std::list<Member>& members) {
  members.front().was_served = false;
  members.splice(members.end(), members, members.begin());
}

template <class Member, class Index>
void erase_empty(std::list<Member>& members, Index& by_id) {
  members.remove_if([&](const Member& each) { return each.size == 0 && by_id.erase(each.id) > 0; });
}

}  // namespace

void fair_queue::push(lane_id id, request_run run, time_point now) {
  const auto [flow_entry, is_new_flow] = flows_by_id_.try_emplace(id.flow);
  if (is_new_flow) flow_entry->second = flows_.insert(flows_.end(), flow{id.flow, now, now});
  auto& parent = *flow_entry->second;
  const auto [lane_entry, is_new_lane] = parent.lanes_by_id.try_emplace(id.lane);
  if (is_new_lane) lane_entry->second = parent.lanes.insert(parent.lanes.end(), lane{id.lane});
  parent.size += run.end - run.begin;
  lane_entry->second->size += run.end - run.begin;
  lane_entry->second->runs.push_back(std::move(run));
}

void fair_queue::pop() {
  auto& parent = flows_.front();
  auto& current = parent.lanes.front();
  parent.was_served = current.was_served = true;
  parent.served += 1;
  --parent.size;
  --current.size;
  if (auto& run = current.runs.front(); ++run.begin < run.end) return;
  current.runs.pop_front();
  if (current.size > 0) return pass_turn(parent.lanes);
  parent.lanes_by_id.erase(current.id);
  parent.lanes.pop_front();
  if (parent.size > 0) return;
  flows_by_id_.erase(parent.id);
  flows_.pop_front();
}

void fair_queue::end_turn() {
  if (empty() || !flows_.front().was_served) return;
  if (auto& lanes = flows_.front().lanes; lanes.front().was_served) pass_turn(lanes);
  pass_turn(flows_);
}

std::vector<request_run> fair_queue::extract_if(const std::function<bool(request_run&)>& matches) {
  std::vector<request_run> extracted;
  for (auto& parent : flows_) {
    for (auto& each : parent.lanes)
      for (auto next = each.runs.begin(); next != each.runs.end();) {
        const auto run = next++;
        if (!matches(*run)) continue;
        parent.size -= run->end - run->begin;
        each.size -= run->end - run->begin;
        extracted.push_back(std::move(*run));
        each.runs.erase(run);
      }
    erase_empty(parent.lanes, parent.lanes_by_id);
  }
  erase_empty(flows_, flows_by_id_);
  return extracted;
}

wait_estimate fair_queue::estimate(lane_id id, time_point now) {
  const auto flow_entry = flows_by_id_.find(id.flow);
  if (flow_entry == flows_by_id_.end()) return {};
  auto& parent = *flow_entry->second;
  if (parent.served == 0) return {.backlog_age = now - parent.created_at};
  using seconds = std::chrono::duration<double>;
  const seconds interval = seconds{now - parent.measured_since} / parent.served;
  if (now - parent.measured_since > flow_rate_window) {
    parent.served = flow_rate_window / interval;
    parent.measured_since = now - flow_rate_window;
  }
  // Each request of the same lane, and the new request, may wait for one turn of every lane.
  const auto lane_entry = parent.lanes_by_id.find(id.lane);
  const auto in_lane = lane_entry == parent.lanes_by_id.end() ? 0 : lane_entry->second->size;
  const auto ahead = std::min(parent.size, (in_lane + 1) * parent.lanes.size());
  const auto wait = std::min<seconds>(interval * static_cast<double>(ahead), std::chrono::hours{1});
  return {std::chrono::duration_cast<duration>(wait), now - parent.created_at};
}

}  // namespace understudy
