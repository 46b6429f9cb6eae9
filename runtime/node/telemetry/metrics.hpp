#pragma once
/// The metrics registry of one node: counters, gauges and histograms, exported in the Prometheus
/// text format.
///
/// Registering and updating metrics is thread-safe. A metric is a copyable handle that
/// stays valid for the lifetime of the registry.

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

namespace understudy {

/// Owns all metrics of one node.
class metrics {
 public:
  /// Maps label names to label values, for example {{"peer", "b"}}.
  using labels = std::map<std::string, std::string>;

  /// A handle to a metric that only increases. A default-constructed counter ignores updates.
  class counter {
   public:
    /// Increases the counter by `amount`. A negative amount is ignored.
    void add(double amount = 1);
    /// Returns the current value, or 0 for a default-constructed counter.
    double value() const;

   private:
    friend class metrics;
    void* handle_ = nullptr;
  };
  /// A handle to a metric that can increase and decrease. A default-constructed gauge ignores
  /// updates.
  class gauge {
   public:
    /// Sets the gauge to `value`.
    void set(double value);
    /// Adds `amount` to the gauge. The amount may be negative.
    void add(double amount);
    /// Returns the current value, or 0 for a default-constructed gauge.
    double value() const;

   private:
    friend class metrics;
    void* handle_ = nullptr;
  };
  /// A handle to a distribution of durations. A default-constructed histogram ignores updates.
  class histogram {
   public:
    /// Records `count` observations of `duration`.
    void observe(std::chrono::nanoseconds duration, std::uint64_t count = 1);

   private:
    friend class metrics;
    void* handle_ = nullptr;
  };
  /// The durations that the buckets of a histogram tell apart.
  enum class time_range {
    requests,  ///< From 10 microseconds to 10 seconds.
    flows      ///< From 10 milliseconds to 10,000 seconds.
  };

  /// Creates an empty registry.
  metrics();
  ~metrics();
  metrics(const metrics&) = delete;
  metrics& operator=(const metrics&) = delete;

  /// Returns the counter with the given name and labels, and registers the counter on first use.
  /// `name` follows the Prometheus conventions, for example understudy_frames_dropped_total. Only
  /// the `help` text of the first registration of a name is used.
  /// @throws std::invalid_argument if the name or a label name is invalid, or if a gauge has the
  ///   same name.
  counter make_counter(const std::string& name, const std::string& help, const labels& = {});
  /// Returns the gauge with the given name and labels. Otherwise behaves like make_counter().
  gauge make_gauge(const std::string& name, const std::string& help, const labels& = {});
  /// Returns the histogram with the given name and labels. The name ends in `_seconds`. Otherwise
  /// behaves like make_counter().
  histogram make_histogram(const std::string& name, const std::string& help, const labels& = {},
                           time_range range = time_range::requests);

  /// Stops exporting the gauge with the given name and labels, if the gauge exists. The handles of
  /// the gauge must not be used afterwards.
  void remove_gauge(const std::string& name, const labels& label_values);

  /// Returns all metrics in the Prometheus text exposition format, version 0.0.4.
  std::string text() const;

 private:
  struct impl;
  std::unique_ptr<impl> impl_;
};

}  // namespace understudy
