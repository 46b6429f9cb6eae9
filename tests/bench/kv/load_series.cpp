#include "tests/bench/kv/load_series.hpp"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <initializer_list>

namespace understudy::bench {

namespace {

std::string name_of(const load_options& options) {
  const auto label =
      options.read ? std::string{"GET"} : "SET " + std::to_string(options.value_bytes) + " B";
  const auto deep = options.pipeline > 1 ? ", " + std::to_string(options.pipeline) + " deep" : "";
  const auto noun = options.connections == 1 ? " client" : " clients";
  return label + ", " + std::to_string(options.connections) + noun + deep;
}

}  // namespace

void measure(const std::string& label, const load_options& options, int runs,
             const load_runner& run) {
  std::vector<load_result> results;
  for (int i = 0; i < std::max(runs, 1); ++i) results.push_back(run(options));
  std::sort(results.begin(), results.end(),
            [](const auto& x, const auto& y) { return x.per_second < y.per_second; });
  const auto& m = results[results.size() / 2];
  std::printf(
      "%-44s %8.0f /s  (min %.0f max %.0f)  p50 %.0f us  p99 %.0f us  load %.2f cores  "
      "errors %llu %s\n",
      label.c_str(), m.per_second, results.front().per_second, results.back().per_second, m.p50_us,
      m.p99_us, m.cores, static_cast<unsigned long long>(m.errors), m.first_error.c_str());
  std::fflush(stdout);
}

void measure_series(load_options options, int runs, const load_runner& run) {
  const auto each = [&](std::initializer_list<const char*> shapes) {
    for (const auto* shape : shapes) {
      const auto name = parse_shape(shape, options);
      measure(name, options, runs, run);
    }
  };
  each({"1", "16", "64", "256", "50x16"});
  options.read = true;
  options.wait = false;
  each({"50", "50x16"});
}

std::string parse_shape(const std::string& text, load_options& options) {
  char* end = nullptr;
  options.connections = std::max<std::size_t>(std::strtoul(text.c_str(), &end, 10), 1);
  options.pipeline = *end == 'x' ? std::max<std::size_t>(std::strtoul(end + 1, nullptr, 10), 1) : 1;
  return name_of(options);
}

}  // namespace understudy::bench
