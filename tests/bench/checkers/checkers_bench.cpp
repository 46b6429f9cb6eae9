// Measures how long the linearizability checker takes on histories of many clients.
//
// Usage: checkers_bench [OPERATIONS [CLIENTS [SECONDS]]]
//
// Each line shows one history shape and two verdicts: for the generated history, and for the
// history with one altered read. Each check is limited to SECONDS.
#include "runtime/checkers/linearizability.hpp"
#include "tests/runtime/checkers/random_history.hpp"

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <sys/resource.h>

namespace {

using clock_type = std::chrono::steady_clock;

double seconds_since(clock_type::time_point start) {
  return std::chrono::duration<double>(clock_type::now() - start).count();
}

const char* name_of(understudy::checkers::verdict v) {
  switch (v) {
    case understudy::checkers::verdict::linearizable: return "true";
    case understudy::checkers::verdict::not_linearizable: return "false";
    case understudy::checkers::verdict::undecided: break;
  }
  return "undecided";
}

void decide(const understudy::checkers::history& h, understudy::checkers::object_model model,
            double seconds_max) {
  const auto start = clock_type::now();
  understudy::checkers::search_limits limits;
  limits.should_stop = [&] { return seconds_since(start) > seconds_max; };
  const auto checked = understudy::checkers::check_linearizable(h, model, limits);
  rusage used{};
  getrusage(RUSAGE_SELF, &used);
  std::printf("  %-9s %7.3f s  %5ld MiB", name_of(checked.verdict), seconds_since(start),
              used.ru_maxrss / 1024);
  std::fflush(stdout);
}

void measure(const understudy::checkers::test::history_shape& shape, double seconds_max) {
  std::printf("%-8s keys %2zu values %-6s open %2d%% cas %2d%%",
              shape.model == understudy::checkers::object_model::key_value ? "kv" : "register",
              shape.keys, shape.values == 0 ? "unique" : std::to_string(shape.values).c_str(),
              static_cast<int>(shape.open_percent), static_cast<int>(shape.cas_percent));
  const auto good = understudy::checkers::test::random_history(shape, 1);
  decide(good, shape.model, seconds_max);
  decide(understudy::checkers::test::with_one_wrong_read(good, 2), shape.model, seconds_max);
  std::printf("\n");
}

}  // namespace

int main(int argc, char** argv) {
  understudy::checkers::test::history_shape shape;
  shape.operations = argc > 1 ? std::strtoul(argv[1], nullptr, 10) : 4000;
  shape.clients = argc > 2 ? std::strtoul(argv[2], nullptr, 10) : 50;
  const double seconds_max = argc > 3 ? std::strtod(argv[3], nullptr) : 10;
  std::printf("%zu operations of %zu clients, as generated and with one read changed\n",
              shape.operations, shape.clients);
  for (const std::size_t keys : {1, 10})
    for (const std::uint64_t values : {5, 0})
      for (const std::uint64_t open : {0, 5})
        for (const std::uint64_t cas : {0, 30}) {
          shape.keys = keys;
          shape.values = values;
          shape.open_percent = open;
          shape.cas_percent = cas;
          shape.model = understudy::checkers::object_model::cas_register;
          measure(shape, seconds_max);
          shape.model = understudy::checkers::object_model::key_value;
          if (cas == 0) measure(shape, seconds_max);
        }
  return 0;
}
