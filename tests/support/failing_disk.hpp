#pragma once
/// Controls disk fault injection for one node's process at run time. See failing_files.cpp for the
/// rule syntax. Construct a failing_disk before starting the node.

#include "tests/support/process_cluster.hpp"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

namespace understudy::test {

class failing_disk {
 public:
  failing_disk(process_cluster& cluster, const std::string& node)
      : control_(cluster.directory() + "/" + node + ".faults") {
    cluster.set_environment(node, {{"LD_PRELOAD", FAILING_FILES_PROGRAM},
                                   {"ASAN_OPTIONS", sanitizer_options()},
                                   {"UNDERSTUDY_FAILING_FILES", control_},
                                   {"UNDERSTUDY_FAILING_BELOW", cluster.directory() + "/" + node}});
  }

  /// Replaces all fault rules. The new rules apply from the next file system call of the process.
  void set(const std::string& rules) const {
    std::ofstream{control_ + ".new"} << rules << "\n";
    std::filesystem::rename(control_ + ".new", control_);
  }
  void heal() const { set(""); }
  /// Returns the number of faults injected so far.
  std::size_t hits() const {
    std::ifstream in{control_ + ".hits"};
    return static_cast<std::size_t>(std::count(std::istreambuf_iterator<char>{in}, {}, '\n'));
  }

 private:
  /// Returns ASAN_OPTIONS with the check disabled that the AddressSanitizer runtime is loaded
  /// first.
  static std::string sanitizer_options() {
    const char* given = std::getenv("ASAN_OPTIONS");
    return (given == nullptr ? std::string{} : given + std::string{":"}) +
           "verify_asan_link_order=0";
  }

  std::string control_;
};

}  // namespace understudy::test
