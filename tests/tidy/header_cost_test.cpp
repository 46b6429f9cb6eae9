// Checks that each header compiles on its own, and bounds the compile cost of including a header.
//
// The cost is the compiler's peak memory with garbage collection disabled. Like compile time, the
// memory grows with the work, but the memory does not depend on the machine or the load.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>
#include <spawn.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <map>
#include <set>
#include <span>
#include <sys/resource.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <utility>

extern char** environ;  // NOLINT(readability-redundant-declaration)

namespace understudy::tidy {
namespace {

/// The cost limit for any header. Before raising the limit, check whether forward declarations can
/// replace some includes.
constexpr long cost_max_mb = 520;
/// A header with at least this many includers counts as common and is measured.
constexpr int common_includers = 10;

const source_file* find(const std::string& path) {
  const auto at = std::ranges::lower_bound(source_tree(), path, {}, &source_file::path);
  return at == source_tree().end() || at->path != path ? nullptr : &*at;
}

bool has_source(const std::string& header) {
  return find(header.substr(0, header.size() - 3) + "cpp") != nullptr;
}

/// Adds the transitive includes of `path` to `to`.
void add_includes(const std::string& path, std::set<std::string>& to) {
  const auto* file = find(path);
  if (file == nullptr) return;
  for (const auto& include : file->includes)
    if (to.insert(include).second) add_includes(include, to);
}

/// A sequence of headers in which each header includes the previous header. Compiling the sequence
/// as one file shows that each header is self-contained, because each header would have included
/// the preceding headers anyway. The chain costs as much as the last header.
struct header_chain {
  std::vector<std::string> headers;
  std::set<std::string> first_includes;
  std::set<std::string> last_includes;
};

/// Returns a small set of chains that bounds the cost of every common header and contains every
/// header without a .cpp file. The normal build never compiles such a header on its own.
std::vector<header_chain> measured_headers() {
  std::map<std::string, int> includers;
  for (const auto& file : source_tree())
    for (const auto& include : file.includes) ++includers[include];
  std::vector<std::pair<std::set<std::string>, std::string>> wanted;
  for (const auto& file : source_tree()) {
    // The starter compiles only against an installation, in the package test.
    if (!file.header() || file.in("tests/") || file.in("apps/starter/")) continue;
    if (has_source(file.path) && includers[file.path] < common_includers) continue;
    wanted.emplace_back(std::set<std::string>{}, file.path);
    add_includes(file.path, wanted.back().first);
  }
  std::ranges::stable_sort(wanted, std::ranges::greater{},
                           [](const auto& each) { return each.first.size(); });
  std::vector<header_chain> chains;
  for (const auto& [includes, path] : wanted) {
    if (has_source(path) && std::ranges::any_of(chains, [&path = path](const auto& each) {
          return each.last_includes.contains(path);
        }))
      continue;
    header_chain* fits = nullptr;
    for (auto& each : chains)
      if (each.first_includes.contains(path) &&
          (fits == nullptr || each.first_includes.size() < fits->first_includes.size()))
        fits = &each;
    if (fits == nullptr) fits = &chains.emplace_back(header_chain{{}, {}, includes});
    fits->headers.insert(fits->headers.begin(), path);
    fits->first_includes = includes;
  }
  return chains;
}

struct compilation {
  std::vector<std::string> headers;
  std::string messages;  ///< The compiler output, if the compilation failed.
  long cost_mb = 0;
  bool done = false;
};

/// Runs $UNDERSTUDY_COMPILER on a file that includes each header twice.
class compiler {
 public:
  explicit compiler(std::filesystem::path folder) : folder_{std::move(folder)} {
    std::filesystem::create_directories(folder_);
  }

  pid_t start(const std::vector<std::string>& headers) const {
    const auto name = file_for(headers.back());
    std::ofstream source{name + ".cpp"};
    for (const auto& each : headers)
      source << "#include \"" << each << "\"\n#include \"" << each << "\"\n";
    source.close();
    const auto command = std::string{"exec "} + std::getenv("UNDERSTUDY_COMPILER") + " " + name +
                         ".cpp >" + name + ".log 2>&1";
    const char* arguments[] = {"sh", "-c", command.c_str(), nullptr};
    pid_t child = -1;
    const int error =
        ::posix_spawn(&child, "/bin/sh", nullptr, nullptr, const_cast<char**>(arguments), environ);
    return error == 0 ? child : -1;
  }

  std::string messages(const std::string& header) const {
    std::ifstream in{file_for(header) + ".log"};
    return {std::istreambuf_iterator<char>{in}, std::istreambuf_iterator<char>{}};
  }

 private:
  std::string file_for(std::string header) const {
    std::ranges::replace(header, '/', '_');
    return (folder_ / header).string();
  }

  std::filesystem::path folder_;
};

/// Compiles all chains, with one compiler process per core.
std::vector<compilation> compile(const std::vector<header_chain>& chains) {
  const compiler runner{std::filesystem::temp_directory_path() /
                        ("header_cost." + std::to_string(::getpid()))};
  std::vector<compilation> results;
  std::map<pid_t, std::size_t> running;
  while (results.size() < chains.size() || !running.empty()) {
    if (results.size() < chains.size() &&
        running.size() < std::max(1u, std::thread::hardware_concurrency())) {
      const auto& headers = chains[results.size()].headers;
      results.emplace_back().headers = headers;
      running.emplace(runner.start(headers), results.size() - 1);
      continue;
    }
    int status = 0;
    ::rusage used{};
    const auto child = ::wait4(-1, &status, 0, &used);
    if (child < 0) break;  // A compiler failed to start, so its result stays not done.
    auto& result = results[running.extract(child).mapped()];
    result.done = status == 0;
    result.cost_mb = used.ru_maxrss / 1024;
    if (!result.done) result.messages = runner.messages(result.headers.back());
  }
  return results;
}

TEST(Headers, CompileAloneAndStayCheap) {
  ASSERT_NE(std::getenv("UNDERSTUDY_COMPILER"), nullptr)
      << "run this test with ctest, which names the compiler";
  auto results = compile(measured_headers());
  ASSERT_GT(results.size(), 30u);
  for (const auto& result : results)
    EXPECT_TRUE(result.done) << "one of these does not compile alone: "
                             << testing::PrintToString(result.headers) << "\n"
                             << result.messages;

  std::ranges::sort(results, std::ranges::greater{}, &compilation::cost_mb);
  std::cout << "the most expensive headers, by the compiler's memory:\n";
  for (const auto& result : std::span{results}.first(10))
    std::cout << result.cost_mb << " MB  " << result.headers.back() << "\n";
  EXPECT_LE(results.front().cost_mb, cost_max_mb) << results.front().headers.back();
}

}  // namespace
}  // namespace understudy::tidy
