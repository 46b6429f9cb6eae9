#include "runtime/node/telemetry/metrics.hpp"

#include "runtime/node/telemetry/latency_histogram.hpp"

#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>
#include <prometheus/text_serializer.h>

#include <atomic>
#include <limits>
#include <mutex>

namespace understudy {

namespace {

/// The state of one histogram. The histogram of prometheus-cpp takes a lock for each observation,
/// and cannot record many equal observations at once.
struct histogram_cells {
  std::array<std::atomic<std::uint64_t>, latency_bounds_us.size() + 1> buckets{};
  std::atomic<double> sum_seconds{0};
  std::int64_t scale = 1;  ///< The factor for `latency_bounds_us`.

  prometheus::ClientMetric collect(const metrics::labels& label_values) const {
    prometheus::ClientMetric result;
    for (const auto& [name, value] : label_values) result.label.push_back({name, value});
    result.histogram.sample_sum = sum_seconds.load(std::memory_order_relaxed);

    // Prometheus expects cumulative counts, and bounds in seconds. The last bucket has no bound.
    for (std::size_t i = 0; i < buckets.size(); ++i) {
      result.histogram.sample_count += buckets[i].load(std::memory_order_relaxed);
      const auto bound = i < latency_bounds_us.size()
                             ? static_cast<double>(scale * latency_bounds_us[i]) / 1e6
                             : std::numeric_limits<double>::infinity();
      result.histogram.bucket.push_back({result.histogram.sample_count, bound});
    }
    return result;
  }
};

struct histogram_family {
  std::string help;
  std::map<metrics::labels, histogram_cells> members;
};

}  // namespace

// Metric families are cached by name, so that each family is registered with prometheus-cpp only
// once.
struct metrics::impl {
  std::mutex mutex;
  std::shared_ptr<prometheus::Registry> registry = std::make_shared<prometheus::Registry>();
  std::map<std::string, prometheus::Family<prometheus::Counter>*> counters;
  std::map<std::string, prometheus::Family<prometheus::Gauge>*> gauges;
  std::map<std::string, histogram_family> histograms;

  template <class Families, class Build>
  auto& family(Families& families, const std::string& name, const std::string& help, Build build) {
    auto& found = families[name];
    if (found == nullptr) found = &build().Name(name).Help(help).Register(*registry);
    return *found;
  }
};

metrics::metrics() : impl_(std::make_unique<impl>()) {}
metrics::~metrics() = default;

void metrics::counter::add(double amount) {
  if (handle_ != nullptr) static_cast<prometheus::Counter*>(handle_)->Increment(amount);
}
double metrics::counter::value() const {
  return handle_ == nullptr ? 0 : static_cast<prometheus::Counter*>(handle_)->Value();
}
void metrics::gauge::set(double value) {
  if (handle_ != nullptr) static_cast<prometheus::Gauge*>(handle_)->Set(value);
}
void metrics::gauge::add(double amount) {
  if (handle_ != nullptr) static_cast<prometheus::Gauge*>(handle_)->Increment(amount);
}
double metrics::gauge::value() const {
  return handle_ == nullptr ? 0 : static_cast<prometheus::Gauge*>(handle_)->Value();
}

void metrics::histogram::observe(std::chrono::nanoseconds duration, std::uint64_t count) {
  if (handle_ == nullptr) return;
  auto& cells = *static_cast<histogram_cells*>(handle_);
  const std::chrono::duration<double> seconds = std::max(duration, std::chrono::nanoseconds{0});
  // Dividing by the scale lets all histograms share one table of bounds.
  cells.buckets[latency_histogram::bucket_of(duration / cells.scale)].fetch_add(
      count, std::memory_order_relaxed);
  cells.sum_seconds.fetch_add(seconds.count() * static_cast<double>(count),
                              std::memory_order_relaxed);
}

metrics::counter metrics::make_counter(const std::string& name, const std::string& help,
                                       const labels& label_values) {
  std::lock_guard lock{impl_->mutex};
  counter metric;
  metric.handle_ =
      &impl_->family(impl_->counters, name, help, prometheus::BuildCounter).Add(label_values);
  return metric;
}

metrics::gauge metrics::make_gauge(const std::string& name, const std::string& help,
                                   const labels& label_values) {
  std::lock_guard lock{impl_->mutex};
  gauge metric;
  metric.handle_ =
      &impl_->family(impl_->gauges, name, help, prometheus::BuildGauge).Add(label_values);
  return metric;
}

void metrics::remove_gauge(const std::string& name, const labels& label_values) {
  std::lock_guard lock{impl_->mutex};
  // prometheus-cpp has no lookup by labels, but Add() returns the gauge that exists.
  if (const auto found = impl_->gauges.find(name); found != impl_->gauges.end())
    found->second->Remove(&found->second->Add(label_values));
}

metrics::histogram metrics::make_histogram(const std::string& name, const std::string& help,
                                           const labels& label_values, time_range range) {
  std::lock_guard lock{impl_->mutex};
  auto& family = impl_->histograms[name];
  if (family.members.empty()) family.help = help;
  histogram metric;
  const auto [cells, is_new] = family.members.try_emplace(label_values);
  // The buckets for flows are a thousand times as wide as those for requests.
  if (is_new && range == time_range::flows) cells->second.scale = 1000;
  metric.handle_ = &cells->second;
  return metric;
}

std::string metrics::text() const {
  // prometheus-cpp has the counters and the gauges. The histograms are added in its format.
  auto families = impl_->registry->Collect();
  {
    std::lock_guard lock{impl_->mutex};
    for (const auto& [name, family] : impl_->histograms) {
      families.push_back({name, family.help, prometheus::MetricType::Histogram, {}});
      for (const auto& [label_values, cells] : family.members)
        families.back().metric.push_back(cells.collect(label_values));
    }
  }
  return prometheus::TextSerializer{}.Serialize(families);
}

}  // namespace understudy
