// Runs the program of tests/support/fragile.hpp with real faults. With FAULTY_CODE=KIND in the
// environment, runs that of faulty_code.hpp instead, whose code of that kind writes through a null
// pointer if FAULTY_BUG is set too. `fragile code-kinds` prints the table of the kinds.
//
// With FAULTY_SAMPLES, partition_by() crashes for every key. With LINGER, the program has a
// handler for SIGABRT that never returns.
#include "tests/support/faulty_code.hpp"
#include "tests/support/fragile.hpp"

#include <fmt/format.h>

#include <csignal>
#include <cstdlib>
#include <cstring>
#include <thread>
#include <unistd.h>

namespace understudy::fragile {

static volatile int zero = 0;
static volatile int* volatile nowhere = nullptr;
static void (*volatile no_function)() = nullptr;
static void* volatile latest_block = nullptr;

[[gnu::noinline]] static int recurse() {
  volatile char frame[256] = {};
  return zero == 0 ? recurse() + frame[0] : 0;
}

void strike(Bug bug) {
  // Only a handler that takes some time is worth another thread.
  for (int i = 0; i < 500'000; ++i) zero = 0;
  switch (bug) {
    case Bug::NONE: return;
    case Bug::DIVISION:
      zero = 7 / zero;
      std::raise(SIGFPE);  // ARM has no such fault.
      return;
    case Bug::OVERFLOW: zero = recurse(); return;
    case Bug::ABORT: std::abort();
    case Bug::EXIT: {
      // Like a library's pool of threads, which its destructor would wait for.
      static const std::jthread pool{[] {
        for (;;) ::pause();
      }};
      std::exit(0);
    }
    case Bug::NULL_CALL:
      no_function();
      zero = 0;  // Prevents a tail call.
      return;
    case Bug::TRAP:
#if defined(__x86_64__)
      asm volatile("int3");  // There, __builtin_trap() raises SIGILL.
      return;
#else
      __builtin_trap();
#endif
    case Bug::LOOP:
      for (;;) ::pause();
    case Bug::NULL_WRITE: *nowhere = 1; return;
    case Bug::LEAK:
      for (constexpr std::size_t bytes = 1u << 20;;)
        latest_block = std::memset(std::malloc(bytes), 1, bytes);
  }
}

/// Spawns a child that is linked to nothing, and that never ends.
static caf::behavior spawn_orphans(caf::event_based_actor* parent) {
  return {[parent](caf_message<Provoke>) {
    parent->spawn([](caf::event_based_actor* self) -> caf::behavior {
      self->send(self, true);
      return {[self](bool) { self->delayed_send(self, std::chrono::milliseconds{100}, true); }};
    });
  }};
}

struct careless_parent : caf_actor<void(Provoke)> {
  using caf_actor::caf_actor;
};

static app make_faulty_app(const char* kind) {
  current_release() = {find_code_kind(kind).name,
                       std::getenv("FAULTY_BUG") != nullptr ? Bug::NULL_WRITE : Bug::NONE};
  app program{.name = "faulty"};
  service buggy{"buggy"};
  add_faulty_code(program, buggy, find_code_kind(kind).requirement != needs::several_writers);
  if (std::getenv("FAULTY_SAMPLES") != nullptr)
    buggy.partition_by([](std::string_view key) {
      strike(Bug::NULL_WRITE);
      return key;
    });
  program.services = {buggy};
  return program;
}

static void print_code_kinds() {
  constexpr std::array triggers{"client", "conflict", "item", "connection", "start", "stop"};
  for (const auto& each : code_kinds)
    fmt::print("{}|{}|{}|{}\n", each.name, fmt::format(fmt::runtime(each.handler), "buggy"),
               triggers.at(static_cast<std::size_t>(each.started_by)), each.receiver);
}

static app make_app() {
  if (const auto* kind = std::getenv("FAULTY_CODE")) return make_faulty_app(kind);
  auto program = make_fragile_app();
  program.actors.push_back(on_each_node<careless_parent>("parent", spawn_orphans));
  return program;
}

}  // namespace understudy::fragile

int main(int argc, char** argv) {
  if (argc == 2 && std::strcmp(argv[1], "code-kinds") == 0) {
    understudy::fragile::print_code_kinds();
    return 0;
  }
  if (std::getenv("LINGER") != nullptr)
    std::signal(SIGABRT, [](int) {
      for (;;) ::pause();
    });
  return understudy::main(argc, argv, understudy::fragile::make_app());
}
