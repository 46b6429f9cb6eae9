// A *series* counts the requests of one type to one service. Each series adds to the statistics of
// the *open second*, which is the current one. advance_to() closes that second, and appends an
// immutable copy to the history, from which the dashboard draws its charts.
//
// An *event* is a line of the log that an operator should see. recording_sink, at the end of the
// file, selects them.

#include "runtime/node/telemetry/telemetry.hpp"

#include <deque>
#include <mutex>
#include <numeric>
#include <utility>

namespace understudy {

// -- Values

latency_histogram& latency_histogram::operator+=(const latency_histogram& other) {
  for (std::size_t i = 0; i < buckets.size(); ++i) buckets[i] += other.buckets[i];
  return *this;
}

std::uint64_t latency_histogram::count() const {
  return std::accumulate(buckets.begin(), buckets.end(), std::uint64_t{0});
}

std::optional<duration> latency_histogram::quantile(double fraction) const {
  if (count() == 0) return std::nullopt;

  // Find the bucket that contains the rank, and assume that its durations are evenly spread.
  auto rank = std::clamp(fraction, 0.0, 1.0) * static_cast<double>(count());
  for (std::size_t i = 0; i < latency_bounds_us.size(); ++i) {
    const auto size = static_cast<double>(buckets[i]);
    if (size > 0 && rank <= size) {
      const auto lower = static_cast<double>(i == 0 ? 0 : latency_bounds_us[i - 1]);
      const auto upper = static_cast<double>(latency_bounds_us[i]);
      return duration{static_cast<std::int64_t>(1000 * (lower + (upper - lower) * rank / size))};
    }
    rank -= size;
  }
  // The rank lies in the last bucket, which has no upper bound.
  return std::chrono::microseconds{latency_bounds_us.back()};
}

std::uint64_t request_stats::total() const {
  return std::accumulate(results.begin(), results.end(), std::uint64_t{0});
}

std::uint64_t request_stats::answered() const {
  std::uint64_t sum = 0;
  for (std::size_t i = 0; i < results.size(); ++i)
    if (is_answered(static_cast<request_result>(i))) sum += results[i];
  return sum - still_open();
}

std::uint64_t request_stats::still_open() const {
  // A request may open on one node and close on another, so `closed` can exceed `opened`.
  return std::min(opened - std::min(opened, closed), count(request_result::done));
}

request_stats& request_stats::operator+=(const request_stats& other) {
  for (std::size_t i = 0; i < results.size(); ++i) results[i] += other.results[i];
  latency += other.latency;
  opened += other.opened;
  closed += other.closed;
  return *this;
}

// -- The recorder

struct telemetry::impl {
  /// The requests of one type to one service.
  struct series_state {
    request_label label;
    std::array<metrics::counter, request_result_names.size()> counters = {};
    metrics::histogram latency = {};
    request_stats earlier = {};  ///< The requests before `open_second`.
    request_stats open = {};     ///< The requests in `open_second`.
  };
  /// The requests of one past second. Immutable, so that a reader needs only a pointer.
  struct closed_second {
    std::int64_t second = 0;
    std::vector<std::pair<std::size_t, request_stats>> stats = {};  ///< By index into `all`.
  };
  struct service_index {
    std::map<std::string, request_series, std::less<>> by_name;
    std::map<std::uint64_t, request_series> by_type_id;
  };

  std::int64_t wall_ms() const { return time ? time->wall_ms() : 0; }

  service_index& index_of(std::string_view service) {
    const auto found = services.find(service);
    return found != services.end() ? found->second : services[std::string{service}];
  }

  /// Returns the series of `type`. Beyond `series_max` series, new types share the one series
  /// `other_type` of their service, which bounds the memory.
  request_series find_or_add(std::string_view service, std::string_view type) {
    auto& by_name = index_of(service).by_name;
    if (const auto found = by_name.find(type); found != by_name.end()) return found->second;
    if (all.size() >= series_max && type != other_type) return find_or_add(service, other_type);

    // A new series registers its metrics at once, so that recording needs no lookup.
    auto& added = all.emplace_back(series_state{{std::string{service}, std::string{type}}});
    metrics::labels labels{{"service", added.label.service}, {"type", added.label.type}};
    added.latency = registry->make_histogram(
        "understudy_request_duration_seconds",
        "Time from the submission of an answered client request to its reply or acceptance",
        labels);
    for (std::size_t i = 0; i < added.counters.size(); ++i) {
      labels["outcome"] = request_result_names[i];
      added.counters[i] = registry->make_counter(
          "understudy_requests_total", "Client requests that entered at this node", labels);
    }

    // A series is its index plus 1, because 0 means none.
    const request_series series{static_cast<std::uint16_t>(all.size())};
    by_name[added.label.type] = series;
    return series;
  }

  std::shared_ptr<const closed_second> copy_open_second() const {
    auto copy = std::make_shared<closed_second>(closed_second{open_second});
    for (std::size_t i = 0; i < all.size(); ++i)
      if (!all[i].open.is_empty()) copy->stats.emplace_back(i, all[i].open);
    return copy;
  }

  /// Closes the open second, unless it is `second`. Seconds without requests take no memory.
  void advance_to(std::int64_t second) {
    if (second == open_second) return;
    if (auto last = copy_open_second(); !last->stats.empty()) closed.push_back(std::move(last));
    if (std::ssize(closed) > history_seconds) closed.pop_front();
    for (auto& each : all) each.earlier += std::exchange(each.open, {});
    open_second = second;
  }

  std::shared_ptr<const clock> time;
  std::shared_ptr<metrics> registry;
  std::int64_t started_ms = 0;

  std::mutex mutex;               ///< Guards the following members.
  std::vector<series_state> all;  ///< Indexed by request_series::value - 1.
  std::map<std::string, service_index, std::less<>> services;
  std::int64_t open_second = 0;
  /// In the order of recording. A second appears twice if the wall clock has stepped back.
  std::deque<std::shared_ptr<const closed_second>> closed;
  std::map<std::string, std::deque<recorded_event>> events_by_kind;
  std::uint64_t event_count = 0;
  std::map<std::string, std::uint64_t> conflicts;
  std::map<std::string, time_point> quiet_until;  ///< By handler.
};

telemetry::telemetry(std::shared_ptr<const clock> time, std::shared_ptr<metrics> registry)
    : impl_(std::make_unique<impl>()) {
  impl_->time = std::move(time);
  impl_->started_ms = impl_->wall_ms();
  impl_->registry = std::move(registry);
}

telemetry::telemetry() : telemetry(nullptr, std::make_shared<metrics>()) {}

telemetry::~telemetry() = default;

std::int64_t telemetry::started_ms() const {
  return impl_->started_ms;
}

request_table telemetry::totals() const {
  request_table table;
  const std::lock_guard lock{impl_->mutex};
  for (const auto& each : impl_->all) {
    if (each.earlier.is_empty() && each.open.is_empty()) continue;
    auto& stats = table[each.label];
    stats = each.earlier;
    stats += each.open;
  }
  return table;
}

std::map<std::int64_t, request_table> telemetry::history(std::int64_t first_second) const {
  // Copy only pointers under the mutex, for which the recording of requests waits.
  std::vector<std::shared_ptr<const impl::closed_second>> seconds;
  std::vector<request_label> labels;
  {
    const std::lock_guard lock{impl_->mutex};
    seconds.assign(impl_->closed.begin(), impl_->closed.end());
    seconds.push_back(impl_->copy_open_second());
    for (const auto& each : impl_->all) labels.push_back(each.label);
  }

  // If the wall clock has stepped back, a second may lie in the future, or may appear twice.
  const auto now = impl_->wall_ms() / 1000;
  first_second = std::max(first_second, now - history_seconds + 1);
  std::map<std::int64_t, request_table> result;
  for (const auto& each : seconds)
    if (each->second >= first_second && each->second <= now)
      for (const auto& [index, stats] : each->stats) result[each->second][labels[index]] += stats;
  return result;
}

std::vector<recorded_event> telemetry::events(std::uint64_t after) const {
  std::vector<recorded_event> result;
  {
    const std::lock_guard lock{impl_->mutex};
    for (const auto& [kind, retained] : impl_->events_by_kind)
      for (const auto& each : retained)
        if (each.number > after) result.push_back(each);
  }
  std::ranges::sort(result, {}, &recorded_event::number);
  return result;
}

request_series telemetry::series(std::string_view service, std::string_view type) {
  const std::lock_guard lock{impl_->mutex};
  return impl_->find_or_add(service, type);
}

void telemetry::name_type(std::string_view service, std::uint64_t type_id, std::string_view type) {
  const std::lock_guard lock{impl_->mutex};
  impl_->index_of(service).by_type_id[type_id] = impl_->find_or_add(service, type);
}

request_series telemetry::series_of_type(std::string_view service, std::uint64_t type_id) {
  const std::lock_guard lock{impl_->mutex};
  const auto index = impl_->services.find(service);
  if (index == impl_->services.end()) return {};
  const auto& named = index->second.by_type_id;
  const auto found = named.find(type_id);
  return found != named.end() ? found->second : impl_->find_or_add(service, other_type);
}

std::string telemetry::type_name(std::string_view service, std::uint64_t type_id) {
  const auto found = series_of_type(service, type_id);
  const std::lock_guard lock{impl_->mutex};
  return found.is_none() ? std::string{other_type} : impl_->all[found.value - 1u].label.type;
}

void telemetry::record(std::span<const request_sample> samples) {
  const std::lock_guard lock{impl_->mutex};
  impl_->advance_to(impl_->wall_ms() / 1000);
  for (const auto& each : samples) {
    if (each.series.is_none()) continue;
    auto& target = impl_->all.at(each.series.value - 1u);
    const auto result = static_cast<std::size_t>(each.result);
    target.open.results[result] += each.count;
    target.counters[result].add(static_cast<double>(each.count));

    // Only answered requests have a latency. An open one enters the history with its late reply.
    if (!is_answered(each.result)) continue;
    if (!each.is_open) target.open.latency.add(each.latency, each.count);
    target.latency.observe(each.latency, each.count);
  }
}

void telemetry::record_opening(request_series series) {
  const std::lock_guard lock{impl_->mutex};
  impl_->advance_to(impl_->wall_ms() / 1000);
  ++impl_->all.at(series.value - 1u).open.opened;
}

/// `latency` is 0 for a flow that has waited for nothing, and so has ended its request within the
/// call. That call has recorded its latency already.
void telemetry::record_late_reply(request_series series, duration latency) {
  const std::lock_guard lock{impl_->mutex};
  impl_->advance_to(impl_->wall_ms() / 1000);
  auto& stats = impl_->all.at(series.value - 1u).open;
  ++stats.closed;
  if (latency > duration{}) stats.latency.add(latency);
}

std::map<std::string, std::uint64_t> telemetry::conflicts() const {
  const std::lock_guard lock{impl_->mutex};
  return impl_->conflicts;
}

void telemetry::record_conflict(const std::string& service) {
  const std::lock_guard lock{impl_->mutex};
  ++impl_->conflicts[service];
}

void telemetry::record_event(std::string_view kind, std::string_view text) {
  auto length = std::min(text.size(), event_bytes_max);
  // Cut between two UTF-8 characters.
  while (length > 0 && length < text.size() && (text[length] & 0xc0) == 0x80) --length;
  const std::lock_guard lock{impl_->mutex};
  auto& retained = impl_->events_by_kind[std::string{kind}];
  retained.push_back({++impl_->event_count, impl_->wall_ms(), std::string{kind},
                      std::string{text.substr(0, length)}});
  if (retained.size() > events_per_kind_max) retained.pop_front();
}

bool telemetry::may_log_handler_error(const std::string& handler, time_point now) {
  const std::lock_guard lock{impl_->mutex};
  auto& quiet_until = impl_->quiet_until.try_emplace(handler, now).first->second;
  if (now < quiet_until) return false;
  quiet_until = now + std::chrono::seconds{10};
  return true;
}

// -- Events from the log

namespace {

/// Returns true for the audit line of a GET. Such lines stay in the audit trail. As events, the
/// dashboard's own requests would displace the operators' changes.
bool is_audit_line_of_read(std::string_view line) {
  return line.substr(std::min(line.find(" action="), line.size())).starts_with(" action=GET ");
}

/// Passes all records on, and keeps the important ones as events for the dashboard.
class recording_sink final : public log_sink {
 public:
  recording_sink(std::shared_ptr<log_sink> next, std::shared_ptr<telemetry> recorder)
      : next_(std::move(next)), recorder_(std::move(recorder)) {}

  void write(severity level, std::string_view text,
             std::initializer_list<log_field> fields) override {
    next_->write(level, text, fields);
    const auto field = [fields](std::string_view name) {
      const auto* found = std::ranges::find(fields, name, &log_field::name);
      return found == fields.end() ? std::string{} : found->value;
    };
    // A record that names its kind is an event. Of the others, only some are worth showing.
    if (const auto kind = field("event"); !kind.empty()) {
      if (kind != "audit" || !is_audit_line_of_read(text)) recorder_->record_event(kind, text);
    } else if (level == severity::event) {
      recorder_->record_event("other", text);
    } else if (text == "child_restarts") {
      recorder_->record_event("restart", field("child") + " restarts: " + field("reason"));
    } else if (level == severity::error) {
      std::string line{text};
      for (const auto& each : fields) line.append(" ").append(each.name).append("=" + each.value);
      recorder_->record_event("error", line);
    }
  }

 private:
  std::shared_ptr<log_sink> next_;
  std::shared_ptr<telemetry> recorder_;
};

}  // namespace

std::shared_ptr<log_sink> make_recording_sink(std::shared_ptr<log_sink> next,
                                              std::shared_ptr<telemetry> recorder) {
  return std::make_shared<recording_sink>(std::move(next), std::move(recorder));
}

}  // namespace understudy
