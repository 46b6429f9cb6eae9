// A counter service whose handler takes 100 us of CPU, or as many microseconds as the environment
// variable BUSY_COUNTER_MICROSECONDS says. speedup.py and ../http/overload.py run the program.
#include <understudy/app.hpp>

#include <chrono>
#include <cstdlib>
#include <ctime>

#include "tests/support/record_counter.capnp.h"

namespace {

std::chrono::nanoseconds thread_cpu_time() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return std::chrono::seconds{now.tv_sec} + std::chrono::nanoseconds{now.tv_nsec};
}

understudy::service busy_counter() {
  using counter::Add;
  using counter::Total;
  const char* setting = std::getenv("BUSY_COUNTER_MICROSECONDS");
  const std::chrono::microseconds work{setting != nullptr ? std::atol(setting) : 100};
  understudy::service result{"counter"};
  result.on<Add, Total>([](Add::Reader add) { return add.getName(); },
                        [work](understudy::record<Total>& total, Add::Reader add, Total::Builder) {
                          const auto end = thread_cpu_time() + work;
                          while (thread_cpu_time() < end) {
                          }
                          total.edit().setValue(total.read().getValue() + add.getAmount());
                        });
  return result;
}

}  // namespace

int main(int argc, char** argv) {
  return understudy::main(argc, argv, busy_counter());
}
