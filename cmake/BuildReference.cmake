# cmake -DOUTPUT=build/reference -P BuildReference.cmake
#
# Builds the Doxygen reference of the public headers and of the headers that they export. Needs no configured build.
# Fails if a public name has no docstring or if a docstring is malformed.
cmake_minimum_required(VERSION 3.22)
include(${CMAKE_CURRENT_LIST_DIR}/PublicHeaders.cmake)
find_program(DOXYGEN_PROGRAM doxygen REQUIRED)

if(NOT OUTPUT)
  message(FATAL_ERROR "BuildReference.cmake needs -DOUTPUT")
endif()
get_filename_component(OUTPUT ${OUTPUT} ABSOLUTE)
set(work ${OUTPUT}/work)
set(main_page ${UNDERSTUDY_ROOT}/docs/reference/main_page.dox)
file(READ ${main_page} main_page_text)

# Collects the input files, and writes the page that lists the exports of each public header.
understudy_public_files(*.hpp headers)
set(inputs ${headers})
set(exports_page "/// @page exports Exported headers\n/// Include the public header, never the exported header.\n")
foreach(header IN LISTS headers)
  get_filename_component(name ${header} NAME)
  if(NOT main_page_text MATCHES "understudy/${name}")
    message(FATAL_ERROR "${main_page} does not list the public header ${name}")
  endif()
  understudy_exported_headers(${header} exported)
  if(exported)
    list(JOIN exported ", " names)
    string(APPEND exports_page "/// - understudy/${name} exports ${names}\n")
  endif()
  list(FILTER exported EXCLUDE REGEX "\\.capnp\\.h$")  # The schema documents a generated header.
  list(TRANSFORM exported PREPEND ${UNDERSTUDY_ROOT}/)
  list(APPEND inputs ${exported})
endforeach()
list(REMOVE_DUPLICATES inputs)

file(REMOVE_RECURSE ${work})
file(WRITE ${work}/exports.dox "${exports_page}")
list(APPEND inputs ${main_page} ${work}/exports.dox)
list(JOIN inputs "\" \"" INPUTS)
list(JOIN UNDERSTUDY_PUBLIC_DIRS "\" \"" PUBLIC_DIRS)
file(STRINGS ${UNDERSTUDY_ROOT}/CMakeLists.txt project_line REGEX "^project\\(")
string(REGEX MATCH "[0-9]+\\.[0-9]+\\.[0-9]+" VERSION "${project_line}")
configure_file(${UNDERSTUDY_ROOT}/docs/reference/Doxyfile.in ${work}/Doxyfile @ONLY)

execute_process(COMMAND ${DOXYGEN_PROGRAM} ${work}/Doxyfile WORKING_DIRECTORY ${UNDERSTUDY_ROOT}
                RESULT_VARIABLE result ERROR_VARIABLE problems)

# Doxygen 1.9.4 does not warn about undocumented enumerators, so this loop finds them in the XML output.
set(empty "[ \n]*<briefdescription>[ \n]*</briefdescription>[ \n]*<detaileddescription>[ \n]*</detaileddescription>")
file(GLOB scopes ${work}/xml/namespace*.xml ${work}/xml/class*.xml ${work}/xml/struct*.xml)
foreach(scope IN LISTS scopes)
  file(READ ${scope} xml)
  if(xml MATCHES "<compounddef [^>]*prot=\"private\"")
    continue()
  endif()
  string(REGEX REPLACE "<initializer>[^\n]*</initializer>" "" xml "${xml}")
  string(REGEX MATCHALL "<enumvalue [^>]*prot=\"public\">[ \n]*<name>[a-z0-9_]+</name>${empty}" enumerators "${xml}")
  string(REGEX MATCH "<compoundname>([^<]+)" unused "${xml}")
  set(scope_name ${CMAKE_MATCH_1})
  foreach(enumerator IN LISTS enumerators)
    string(REGEX MATCH "<name>([^<]+)" unused "${enumerator}")
    string(APPEND problems "warning: Enumerator ${CMAKE_MATCH_1} in ${scope_name} is not documented.\n")
  endforeach()
endforeach()
file(REMOVE_RECURSE ${work})

if(NOT result EQUAL 0 OR NOT problems STREQUAL "")
  message(NOTICE "${problems}")
  message(FATAL_ERROR "The reference is incomplete. Fix the docstrings above, or mark framework-only names @internal.")
endif()
message(STATUS "The reference is in ${OUTPUT}/index.html")
