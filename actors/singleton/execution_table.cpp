#include "actors/singleton/execution_table.hpp"

namespace understudy::singletons {

void execution_table::advance(window& origin_window, request_sequence first_open) {
  if (first_open <= origin_window.first_open) return;
  origin_window.first_open = first_open;
  const auto end = origin_window.requests.lower_bound(first_open);
  for (auto it = origin_window.requests.begin(); it != end; ++it) bytes_ -= size_bytes(it->second);
  origin_window.requests.erase(origin_window.requests.begin(), end);
}

execution_table::request_state execution_table::lookup(const request_id& id,
                                                       request_sequence first_open) {
  auto it = origins_.find(id.origin);
  if (it == origins_.end()) {
    if (origins_.size() >= limits_.origins_max) return request_state::full;
    it = origins_.emplace(id.origin, window{}).first;
  }
  auto& origin_window = it->second;
  advance(origin_window, first_open);
  if (id.sequence < origin_window.first_open) return request_state::stale;
  const auto known = origin_window.requests.find(id.sequence);
  if (known != origin_window.requests.end())
    return known->second.completed ? request_state::completed : request_state::in_progress;
  return origin_window.requests.size() < limits_.requests_max ? request_state::unseen
                                                              : request_state::full;
}

void execution_table::mark_started(const request_id& id) {
  origins_[id.origin].requests.try_emplace(id.sequence);
}

bool execution_table::complete(const request_id& id, request_result result) {
  const auto origin_window = origins_.find(id.origin);
  if (origin_window == origins_.end()) return false;
  const auto it = origin_window->second.requests.find(id.sequence);
  if (it == origin_window->second.requests.end() || it->second.completed) return false;
  auto& stored = it->second;
  stored.completed = true;
  stored.result = std::move(result);
  if (bytes_ + size_bytes(stored) > limits_.bytes_max)
    stored.result = {message::SingletonOutcome::UNKNOWN, message::Reason::OVERLOADED, {}, {}};
  bytes_ += size_bytes(stored);
  return true;
}

const request_result* execution_table::find_result(const request_id& id) const {
  const auto origin_window = origins_.find(id.origin);
  if (origin_window == origins_.end()) return nullptr;
  const auto it = origin_window->second.requests.find(id.sequence);
  return it == origin_window->second.requests.end() || !it->second.completed ? nullptr
                                                                             : &it->second.result;
}

}  // namespace understudy::singletons
