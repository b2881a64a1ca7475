"""Every shader before real compilers: spirv-val, Chromium's Tint, and Mesa's ACO for four families of AMD GPUs.

None of them needs a GPU. `.ci/full shaders` exports the shaders to the folder EXPORTED_SHADERS, and runs this file.
"""

# mypy: allow-untyped-defs
import os
import re
import shutil
import struct
import subprocess
from pathlib import Path

import pytest
from playwright.sync_api import sync_playwright

FOLDER = Path(os.environ["EXPORTED_SHADERS"])
SOURCES = sorted(path.name for path in FOLDER.glob("*.wgsl"))
ENTRY_POINTS = sorted(path.name for path in FOLDER.glob("*.spv"))
# Cooperative matrices are an extension of wgpu's, which neither Tint nor older releases of Mesa compile.
PORTABLE_SOURCES = [name for name in SOURCES if not name.startswith("matrices_")]
PORTABLE_ENTRY_POINTS = [name for name in ENTRY_POINTS if not name.startswith("matrices_")]
OP_CAPABILITY = 17
VULKAN_MEMORY_MODEL_DEVICE_SCOPE = 5346

# RDNA 2 and 3 have an instruction for the packed dot product, and the older families do not.
RDNA = ["navi21", "gfx1100"]
FAMILIES = [*RDNA, "vega10", "polaris10"]
MOST_INSTRUCTIONS_PER_PRODUCT = 1.1
# The entry points whose main loop is that of tile.wgsl on bytes.
TILED = re.compile(r".*_join\.pairs\.spv")

COMPILE = """async code => {
    window.device ??= await (await navigator.gpu.requestAdapter()).requestDevice();
    const {messages} = await device.createShaderModule({code}).getCompilationInfo();
    return messages.map(({lineNum, message}) => `line ${lineNum}: ${message}`);
}"""


def spirv_val(path):
    return subprocess.run(["spirv-val", "--target-env", "vulkan1.3", path], check=False).returncode


@pytest.fixture(scope="module")
def tint(tmp_path_factory):
    """Gives the errors and warnings of a WGSL source."""
    # WebGPU exists only in a secure context, such as a local file.
    blank = tmp_path_factory.mktemp("tint") / "blank.html"
    blank.touch()
    flags = ["--enable-unsafe-webgpu", "--use-webgpu-adapter=swiftshader"]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("VK_")}
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags, env=environment)
        page = browser.new_page()
        page.goto(blank.as_uri())
        yield lambda source: page.evaluate(COMPILE, source)
        browser.close()


@pytest.fixture(scope="module")
def aco(tmp_path_factory):
    """Gives the statistics and the assembly of an entry point for a family."""
    program = tmp_path_factory.mktemp("aco") / "compile_pipeline"
    source = Path(__file__).with_name("compile_pipeline.c")
    subprocess.run(["cc", "-Wall", "-Wextra", "-Werror", "-o", program, source, "-lvulkan"], check=True)
    driver = str(next(Path("/usr/share/vulkan/icd.d").glob("radeon_icd*.json")))

    def compile_for(name, family):
        environment = {**os.environ, "VK_DRIVER_FILES": driver, "RADV_FORCE_FAMILY": family}
        text = subprocess.check_output([program, FOLDER / name, name.split(".")[1]], env=environment, text=True)
        return {key: int(value) for key, value in re.findall(r"(?m)^# (.+): (\d+)$", text)}, text

    return compile_for


def main_loop(assembly):
    """The vector instructions of the shortest loop among those with the most packed dot products."""
    loops = []
    for branch in re.finditer(r"s_c?branch\w* (BB\d+)", assembly):
        start = assembly.index(f"{branch[1]}:")
        loops.append(re.findall(r"(?m)^\s*(v_\w+)", assembly[start : branch.start()]))
    return max(loops, key=lambda loop: (products(loop), -len(loop)))


def products(instructions):
    return sum(name.startswith("v_dot4") for name in instructions)


def test_the_shaders_were_exported():
    assert {name.split(".")[0] for name in ENTRY_POINTS} == {name.split(".")[0] for name in SOURCES}
    assert any(map(TILED.fullmatch, ENTRY_POINTS))


@pytest.mark.parametrize("name", PORTABLE_ENTRY_POINTS)
def test_spirv_is_valid(name):
    assert spirv_val(FOLDER / name) == 0


@pytest.mark.parametrize("name", sorted(set(ENTRY_POINTS) - set(PORTABLE_ENTRY_POINTS)))
def test_spirv_with_matrices_is_valid_but_for_one_declaration(name, tmp_path):
    """Matrices bring Vulkan's memory model, under which atomics need a capability that naga does not declare."""
    header_bytes = 20
    declaration = struct.pack("<HHI", OP_CAPABILITY, 2, VULKAN_MEMORY_MODEL_DEVICE_SCOPE)
    module = (FOLDER / name).read_bytes()
    (tmp_path / name).write_bytes(module[:header_bytes] + declaration + module[header_bytes:])
    # Its rules for Vulkan refuse the layout that naga gives to every array in workgroup memory.
    command = [os.environ["NEWER_SPIRV_VAL"], "--target-env", "spv1.6", str(tmp_path / name)]
    assert subprocess.run(command, check=False).returncode == 0


@pytest.mark.parametrize("name", PORTABLE_SOURCES)
def test_tint_has_no_objection(tint, name):
    assert tint((FOLDER / name).read_text(encoding="utf-8")) == []


def test_both_validators_refuse_a_damaged_shader(tint, tmp_path):
    (tmp_path / "cut.spv").write_bytes((FOLDER / ENTRY_POINTS[0]).read_bytes()[:-4])
    assert spirv_val(tmp_path / "cut.spv") != 0
    source = (FOLDER / "sparse_join.wgsl").read_text(encoding="utf-8")
    assert "uniform control flow" in tint(source.replace("first < words", "first < words + local.x"))[0]


@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize("name", PORTABLE_ENTRY_POINTS)
def test_no_register_is_spilled(aco, name, family):
    statistics, _ = aco(name, family)
    assert [statistics[key] for key in ("Spilled SGPRs", "Spilled VGPRs", "Scratch size")] == [0, 0, 0]


@pytest.mark.parametrize("family", RDNA)
@pytest.mark.parametrize("name", list(filter(TILED.fullmatch, ENTRY_POINTS)))
def test_the_main_loop_is_nearly_all_products(aco, name, family):
    loop = main_loop(aco(name, family)[1])
    assert 0 < len(loop) <= MOST_INSTRUCTIONS_PER_PRODUCT * products(loop)
