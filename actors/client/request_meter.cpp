#include "actors/client/request_meter.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

request_meter::~request_meter() {
  for (const auto& batch : batches_)
    for (const auto each : batch.series)
      if (!each.is_none()) count(batch, each, request_result::unknown);
  flush();
}

void request_meter::begin(request_sequence first, std::size_t count,
                          std::span<const request_series> series) {
  auto all = series.empty() ? std::vector<request_series>(count, series_of_type(0))
                            : std::vector<request_series>(series.begin(), series.end());

  // A batch of internal requests, which have no series, is not followed at all.
  const auto counted = count - static_cast<std::size_t>(std::ranges::count(all, request_series{}));
  if (counted > 0) batches_.push_back({first, node_->ports.clock->now(), std::move(all), counted});
}

void request_meter::set_type(request_sequence request, std::uint64_t type_id) {
  if (auto* batch = find_pending(request))
    batch->series[request.value - batch->first.value] = series_of_type(type_id);
}

void request_meter::end(request_sequence request, request_result result) {
  auto* batch = find_pending(request);
  if (batch == nullptr) return;

  // Clearing the series marks the request as completed.
  const auto series = std::exchange(batch->series[request.value - batch->first.value], {});
  count(*batch, series, result);
  --batch->pending_count;

  // Batches leave only from the front, so this one may release completed batches behind it.
  if (batch->pending_count == 0)
    while (!batches_.empty() && batches_.front().pending_count == 0) batches_.pop_front();
  if (scope_depth_ == 0) flush();
}

request_meter::timed_batch* request_meter::find_pending(request_sequence request) {
  if (batches_.empty() || request < batches_.front().first) return nullptr;
  auto* batch = &batches_.front();  // Most outcomes belong to the oldest batch.
  if (request.value - batch->first.value >= batch->series.size())
    batch = &*std::prev(std::ranges::upper_bound(batches_, request, {}, &timed_batch::first));
  const auto position = request.value - batch->first.value;
  const bool is_pending = position < batch->series.size() && !batch->series[position].is_none();
  return is_pending ? batch : nullptr;
}

request_series request_meter::series_of_type(std::uint64_t type_id) {
  for (const auto& [id, series] : known_types_)
    if (id == type_id) return series;
  const auto series = node_->telemetry->series_of_type(service_, type_id);
  // The cache is bounded, because a frontend may copy type ids from its clients.
  if (known_types_.size() < telemetry::series_max) known_types_.emplace_back(type_id, series);
  return series;
}

/// Adds one request to an equal sample among the newest samples, or else to a new sample.
void request_meter::count(const timed_batch& batch, request_series series, request_result result) {
  constexpr std::size_t samples_searched_max = 8;

  // All outcomes until the next flush share one reading of the clock, so those of one batch have
  // equal latencies.
  if (samples_.empty()) now_ = node_->ports.clock->now();
  const auto latency = now_ - batch.started_at;
  const auto searched = std::min(samples_.size(), samples_searched_max);
  for (auto& each : std::span{samples_}.last(searched))
    if (each.series == series && each.result == result && each.latency == latency) {
      ++each.count;
      return;
    }
  samples_.push_back({series, result, latency});
}

void request_meter::flush() {
  if (samples_.empty()) return;
  node_->telemetry->record(samples_);
  samples_.clear();
}

}  // namespace understudy
