#include "runtime/metrics.hpp"

#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>
#include <prometheus/text_serializer.h>

#include <mutex>

namespace understudy {

// Metric families are cached by name, so that each family is registered with prometheus-cpp only
// once.
struct metrics::impl {
  std::mutex mutex;
  std::shared_ptr<prometheus::Registry> registry = std::make_shared<prometheus::Registry>();
  std::map<std::string, prometheus::Family<prometheus::Counter>*> counters;
  std::map<std::string, prometheus::Family<prometheus::Gauge>*> gauges;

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

std::string metrics::text() const {
  return prometheus::TextSerializer{}.Serialize(impl_->registry->Collect());
}

}  // namespace understudy
